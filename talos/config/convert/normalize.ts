// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one form in which effects and risks read a configuration: every setting that has a document is
 * in that document, with the defaults that the v1alpha1 form implies. It is never sent to a machine.
 *
 * @module
 */

import type { ConfigDocument } from "../documents.ts";
import type { Fields } from "../schema/decode.ts";
import { documentType, MAIN_KIND } from "../schema/schema.ts";
import { pick, pickList, pickText } from "../validate/checks.ts";
import { toPlain } from "../yaml_read.ts";
import { type Draft, draftOf, put, read, take } from "./draft.ts";
import { MOVES } from "./moves.ts";
import { toDocuments } from "./to_documents.ts";
import { EXCLUSIVE_KINDS } from "./to_fields.ts";

/** A document of a normalized configuration. */
export interface NormalDocument extends ConfigDocument {
  /** The v1alpha1 paths that its fields come from, for messages. */
  readonly origins?: Readonly<Record<string, string>>;
}

/** Talos 1.14 reads this file as a document, and does not write it at boot. */
const CRI_FILE = "/etc/cri/conf.d/20-customization.part";

/** Normalizes the documents of a whole configuration. Unknown kinds and fields stay. */
export function normalize(documents: readonly ConfigDocument[]): NormalDocument[] {
  const main = documents.find(({ kind }) => kind === MAIN_KIND)?.value;
  const isConverted = (kind: string) =>
    kind === MAIN_KIND || EXCLUSIVE_KINDS.has(kind) || kind === "CRICustomizationConfig";
  const draft = draftOf(documents.flatMap(({ kind, name = "", value }) => {
    const type = isConverted(kind) ? documentType(kind) : undefined;
    return type ? { kind, name, type, value: value as Fields } : [];
  }));
  const written = new Set(draft.keys());
  // Talos prefers a document to the field that it replaces.
  for (const { from, kind, to } of MOVES) {
    if (read(draft, to, kind) !== undefined) take(draft, from);
  }
  toDocuments(draft, EXCLUSIVE_KINDS);
  moveCriFile(draft);
  const converted = [...draft].map(([id, { kind, name, value }]) => {
    const sources = written.has(id)
      ? []
      : MOVES.filter((move) => move.kind === kind && pick(main, move.from) !== undefined);
    const origins = Object.fromEntries(sources.map(({ to, from }) => [to.split(".")[0], from]));
    return { kind, name: name || undefined, value: plainOf(value) as Fields, line: 0, origins };
  });
  return [...converted, ...documents.filter(({ kind }) => !isConverted(kind))];
}

function moveCriFile(draft: Draft): void {
  const files = pickList(read(draft, "machine"), "files");
  const file = files.find((each) => pickText(each, "path") === CRI_FILE);
  // An unknown operation makes the boot fail, so the file stays where the risk check sees it.
  if (!["create", "append", "overwrite"].includes(pickText(file, "op"))) return;
  take(draft, "machine.files");
  if (files.length > 1) {
    put(
      draft,
      MAIN_KIND,
      "machine.files",
      files.filter((each) => each !== file),
    );
  }
  put(draft, "CRICustomizationConfig", "content", pickText(file, "content"), "customization");
}

/** A merge turns plain mappings into maps, at any depth. */
function plainOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plainOf);
  if (typeof value !== "object" || value === null) return value;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return toPlain(new Map(entries.map(([key, item]) => [key, plainOf(item)])));
}
