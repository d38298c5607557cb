// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and decodes the content of a server backup, which does not depend on the state store.
 *
 * The content is a sequence of compressed `ServerBackupPart` messages, each after its length. The
 * parts are small, so that neither direction blocks the event loop.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { hkdfSync } from "node:crypto";
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { type Chunks, readChunks } from "../../adapters/backups/chunks.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../lib/cosi/state/slices.ts";
import { createCodec } from "../../lib/cosi/store/codec.ts";
import {
  type ServerBackupPart_Head,
  ServerBackupPartSchema,
} from "../../proto/gen/batuta/durability_pb.ts";

/** Everything in a server backup except the resources. */
export type BackupHead = ServerBackupPart_Head;

/** The folder of a backup location that has one subfolder for each server. */
export const SERVERS_FOLDER = "server";

const PART_BYTES = 128 << 10;
const MAX_PART_BYTES = 64 << 20;
/** Only compresses. The backup file encrypts the whole content. */
const CODEC = createCodec(undefined);

/** The key with which a state key opens the server's backups. */
export function backupKeyOf(stateKey: Uint8Array): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", stateKey, "", "batuta server backup", 32));
}

function encodePart(part: MessageInitShape<typeof ServerBackupPartSchema>): Uint8Array {
  const packed = CODEC.seal(toBinary(ServerBackupPartSchema, create(ServerBackupPartSchema, part)));
  const framed = Buffer.concat([new Uint8Array(4), packed]);
  framed.writeUInt32BE(packed.length);
  return framed;
}

/** Encodes a backup. */
export async function* encodeContent(
  head: Omit<BackupHead, "$typeName" | "count">,
  all: readonly RawResource[],
): Chunks {
  yield encodePart({ head: { ...head, count: all.length } });
  let resources: Uint8Array[] = [];
  let bytes = 0;
  for (const [at, { wire }] of all.entries()) {
    resources.push(wire);
    bytes += wire.length;
    if (bytes < PART_BYTES && at + 1 < all.length) continue;
    yield encodePart({ resources });
    [resources, bytes] = [[], 0];
    await longLoops.pause();
  }
}

/**
 * Decodes a backup, and passes each resource to `visit`.
 *
 * @throws CodedError `dataLoss` if anything is unreadable or missing.
 */
export async function decodeContent(
  content: Chunks,
  visit: (resource: RawResource) => void,
): Promise<BackupHead> {
  await using reader = readChunks(content);
  let head: BackupHead | undefined;
  let count = 0;
  for (let prefix; (prefix = await reader.fill(new Uint8Array(4))).length > 0;) {
    const length = new DataView(prefix.buffer).getUint32(0);
    if (prefix.length < 4 || length > MAX_PART_BYTES) throw damaged("a part has a wrong length");
    const packed = await reader.fill(new Uint8Array(length));
    if (packed.length < length) throw damaged("it is truncated");
    const part = decodePart(packed);
    head ??= part.head;
    part.resources.forEach((resource) => visit(resource));
    count += part.resources.length;
    await longLoops.pause();
  }
  if (head?.count === count) return head;
  throw damaged(head ? `it has ${count} of ${head.count} resources` : "it has no head");
}

function decodePart(packed: Uint8Array) {
  try {
    const { head, resources } = fromBinary(ServerBackupPartSchema, CODEC.open(packed));
    return { head, resources: resources.map((wire) => RawResource.fromWire(wire)) };
  } catch (cause) {
    throw damaged("a part cannot be decoded", { cause });
  }
}

function damaged(why: string, options: { readonly cause?: unknown } = {}): CodedError {
  return new CodedError("dataLoss", `The backup of the server is damaged: ${why}`, options);
}
