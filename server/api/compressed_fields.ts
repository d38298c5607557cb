// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Delays a write that has a compressed field until the Zstandard dictionary is available.
 *
 * @module
 */

import { fromBinary, type Message } from "@bufbuild/protobuf";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { Decompressor } from "./compression/dictionary.ts";

/** The field in which clients compress the content of a type. */
const FIELD = "compressedData";

/**
 * Returns a function that gives the promise to await before validating a draft; usually
 * `undefined`.
 */
export function createPreparation(
  types: readonly ResourceType[],
  decompressor: Pick<Decompressor, "note" | "prepare">,
): (draft: ResourceDraft) => Promise<void> | undefined {
  const compressed = new Map(
    types.filter(({ schema }) => Object.hasOwn(schema.field, FIELD)).map((type) => [
      type.type,
      type,
    ]),
  );
  return ({ metadata, protoSpec }) => {
    if (decompressor.note === undefined) return undefined;
    const type = compressed.get(metadata.type);
    const bytes = type && readField(type, protoSpec);
    return bytes && decompressor.prepare(bytes);
  };
}

function readField({ schema }: ResourceType, protoSpec: Uint8Array): Uint8Array | undefined {
  try {
    const spec: Message & { readonly [FIELD]?: unknown } = fromBinary(schema, protoSpec);
    return spec[FIELD] instanceof Uint8Array ? spec[FIELD] : undefined;
  } catch {
    // A spec that cannot be decoded is refused later by validation.
    return undefined;
  }
}
