// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and prints the labels of the commands `cluster label` and `machine label`. @module */

import { usageError } from "../usage.ts";
import type { Format } from "./output/formats.ts";
import { print } from "./output/print.ts";
import { labelWords } from "./output/rows.ts";
import { unquoted } from "../../lib/cosi/state/label_selector.ts";

/** Prints one label on each line. */
export function printLabels(format: Format, labels: Readonly<Record<string, string>>): void {
  print(format, { labels }, () => labelWords(labels).map((word) => `${word}\n`).join(""));
}

/** The new value of each label; `undefined` removes the label. */
type Edits = ReadonlyMap<string, string | undefined>;

/** Parses arguments such as `rack=4`, `gpu`, `old-` and `a=1,b=2`. */
export function readLabelEdits(words: readonly string[]): Edits {
  const edits = new Map<string, string | undefined>();
  for (const item of words.flatMap((word) => word.split(",")).filter((item) => item.trim())) {
    const [name = "", given] = item.split(/=(.*)/s).map((part) => part.trim());
    const isRemoval = given === undefined && name.endsWith("-");
    const [key, value] = isRemoval ? [name.slice(0, -1), undefined] : [name, unquoted(given ?? "")];
    if (key === "") throw usageError(`a label must be key=value, key or key-: got "${item}"`);
    if (edits.has(key) && edits.get(key) !== value) {
      throw usageError(`label "${key}" is given twice with different values`);
    }
    edits.set(key, value);
  }
  return edits;
}
