// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds syntax of the machine filter in the selector of a machine class. @module */

import { findQuotes, parseSelector } from "../../lib/cosi/state/label_selector.ts";
import { LABEL_ARCH, LABEL_CORES, LABEL_MEM, LABEL_STORAGE } from "../labels.ts";

const FILTER_FIELD = /^(?:name|id|cluster|set|role|state|stage|reason|talos|provider|serial):/i;
const HARDWARE_LABELS = [LABEL_ARCH, LABEL_CORES, LABEL_MEM, LABEL_STORAGE];

/**
 * Says how to spell a term that a selector would take literally, and so match other machines than
 * the filter does. `isInUse` tells whether a machine has a label of exactly that name.
 */
export function findFilterSyntax(
  selector: string,
  isInUse: (label: string) => boolean,
): string | undefined {
  const query = parseSelector(selector);
  const quotes = findQuotes(query);
  if (quotes !== undefined) return quotes;
  for (const { key, values } of query.terms) {
    if (values.some((value) => value.includes("*"))) {
      return `a selector has no wildcards: list the values, as in ${key} in (a, b)`;
    }
    // A class may precede the machines that get a label of the user's, such as storage=ssd.
    const isHardware = values.some((value) => /^\d|^a(?:md|rm)64$/.test(value));
    const full = HARDWARE_LABELS.find((label) => isHardware && label.endsWith(`/${key}`));
    const spelling = full ?? /^label:(.+)/i.exec(key)?.[1];
    if (spelling === undefined && !FILTER_FIELD.test(key) || isInUse(key)) continue;
    return spelling === undefined
      ? `only the machine filter knows ${key}: select by a label, as in rack=4`
      : `no machine has the label ${key}: write ${spelling} instead`;
  }
}
