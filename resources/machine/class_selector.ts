// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the terms of a selector of machines that would select others than the machine filter does. @module */

import { findLiteralSyntax, parseSelector } from "../../lib/cosi/state/label_selector.ts";
import {
  LABEL_ARCH,
  LABEL_CORES,
  LABEL_MEM,
  LABEL_STORAGE,
  LABEL_TALOS_VERSION,
} from "../labels.ts";

type LabelQuery = ReturnType<typeof parseSelector>;
type LabelTerm = LabelQuery["terms"][number];

const FILTER_FIELD = /^(?:name|id|cluster|set|role|state|stage|reason|talos|provider|serial):/i;
const QUANTITIES = [LABEL_CORES, LABEL_MEM, LABEL_STORAGE];

/** Whether a machine has a label of exactly this name, and this value if one is given. */
export type IsInUse = (key: string, value?: string) => boolean;

/** The {@linkcode IsInUse} of some machines. It reads them only when it is asked. */
export function labelsInUse(
  list: () => readonly { readonly labels: Readonly<Record<string, string>> }[],
): IsInUse {
  return (key, value) =>
    list().some(({ labels }) =>
      Object.hasOwn(labels, key) && (value === undefined || labels[key] === value)
    );
}

/** The label that the filter compares for a short name such as `cores`, unless a user has that label. */
export function quantityOf(key: string, isInUse: IsInUse): string | undefined {
  const full = QUANTITIES.find((label) => label.endsWith(`/${key}`));
  return full && !isInUse(key) ? full : undefined;
}

/** A size without a unit is in bytes, and every machine has more than a few. */
export function findMissingUnit({ key, op, values: [bound = ""] }: LabelTerm): string | undefined {
  const isSize = op.endsWith("Numeric") && (key === LABEL_MEM || key === LABEL_STORAGE);
  return isSize && /^[1-9]\d{0,5}$/.test(bound)
    ? `${key} is compared in bytes: write ${bound}GiB instead of ${bound}`
    : undefined;
}

/** A class may precede the machines that get a label, so only what is known to be wrong is refused. */
function checkTerm(
  term: LabelTerm,
  compared: LabelTerm | undefined,
  isInUse: IsInUse,
): string | undefined {
  const { key, op, invert, values: [value = ""] } = term;
  const [first = "", ...words] = value.split(/\s+/);
  if (op === "equal" && words.length > 0 && isInUse(key, first) && !isInUse(key, value)) {
    const [sign, list] = invert ? ["!=", "notin"] : ["=", "in"];
    return `no machine has the label ${key}=${value}: write ${key}${sign}${first}, ${
      words.join(", ")
    } for several terms, or ${key} ${list} (${value}) for that value`;
  }
  if (op === "exists" && !invert && compared && isInUse(compared.key, key) && !isInUse(key)) {
    const list = `${compared.invert ? "notin" : "in"} (${compared.values[0]}, ${key})`;
    return `a comma begins another term: write ${compared.key} ${list} for several values`;
  }
  const spelling = (op.endsWith("Numeric") ? quantityOf(key, isInUse) : undefined) ??
    (/^talos$/i.test(key) && op !== "exists" ? LABEL_TALOS_VERSION : /^label:(.+)/i.exec(key)?.[1]);
  if (spelling === undefined && !FILTER_FIELD.test(key) || isInUse(key)) {
    return findMissingUnit(term);
  }
  return spelling === undefined
    ? `only the machine filter knows ${key}: select by a label, as in rack=4`
    : `no machine has the label ${key}: write ${spelling} instead`;
}

/** Says how to spell a term that a selector would take literally. Throws if it cannot be read. */
export function findFilterSyntax(selector: string, isInUse: IsInUse): string | undefined {
  const query = parseSelector(selector);
  let compared: LabelTerm | undefined;
  return findLiteralSyntax(query) ?? query.terms.values().map((term) => {
    if (term.op !== "exists") compared = term.op === "equal" ? term : undefined;
    return checkTerm(term, compared, isInUse);
  }).find(Boolean);
}

/** Advice on a term such as `arch=amd64`. It is not refused, because the label may be a user's own. */
export function findShortName({ terms }: LabelQuery, isInUse: IsInUse): string | undefined {
  for (const { key, values } of terms) {
    const isHardware = values.some((value) => /^\d|^a(?:md|rm)64$/.test(value));
    const full = [LABEL_ARCH, ...QUANTITIES].find((label) => label.endsWith(`/${key}`));
    if (full && isHardware && !isInUse(key)) {
      return `no machine has the label ${key}: write ${full} instead`;
    }
  }
}
