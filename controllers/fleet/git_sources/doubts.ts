// SPDX-License-Identifier: AGPL-3.0-or-later

/** Notices a definition that has only dropped out of the files that a source reads. @module */

import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { Checkout } from "../../../adapters/git/checkout.ts";
import { mayHideDefinition } from "../../../lib/lang/sops/detect.ts";
import { decodeLeniently } from "../../../lib/base/text_encoding.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import { isYaml } from "../../../resources/templates/folder.ts";
import { looksLikeDefinition } from "../../../resources/templates/parse.ts";
import type { Managed } from "./ownership.ts";

function namesIn(text: string): Set<string> {
  const pairs = text.matchAll(/\b(?:name|id)["']?[ \t]*:[ \t]*["']?([^\s"',}]+)/g);
  return new Set(Array.from(pairs, ([, name = ""]) => name));
}

/**
 * Says for each missing resource, by its key, why it may not have been removed on purpose.
 *
 * @param read The selected files.
 * @param ignored Those of them that are not YAML, or are encrypted.
 */
export async function findDoubts(
  checkout: Checkout,
  path: string,
  missing: readonly Managed[],
  { read, ignored }: { readonly read: ReadonlySet<string>; readonly ignored: ReadonlySet<string> },
): Promise<Map<string, string>> {
  const doubts = new Map<string, string>();
  const note = (doubt: string, test: (managed: Managed) => boolean): void => {
    for (const managed of missing) {
      if (!doubts.has(keyOf(managed)) && test(managed)) doubts.set(keyOf(managed), doubt);
    }
  };
  for (const { file } of missing.filter(({ file }) => !read.has(file) && checkout.hasFile(file))) {
    note(
      `${file} still exists, outside the source's path or patterns`,
      (each) => each.file === file,
    );
  }
  if (doubts.size === missing.length) return doubts;
  try {
    for (const file of checkout.list(path).filter(isYaml)) {
      if (read.has(file) && !ignored.has(file) || !checkout.hasFile(file)) continue;
      await longLoops.pause();
      const text = decodeLeniently(checkout.read(file));
      if (mayHideDefinition(text)) note(`the encrypted file ${file} may define it`, () => true);
      if (!ignored.has(file) && !looksLikeDefinition(text)) continue;
      const [names, state] = [namesIn(text), ignored.has(file) ? "invalid" : "excluded"];
      note(`the ${state} file ${file} names it`, ({ id }) => names.has(id));
    }
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    note(`the excluded files cannot be searched for it: ${formatError(error)}`, () => true);
  }
  return doubts;
}
