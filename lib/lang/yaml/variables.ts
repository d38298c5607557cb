// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replaces `$(machine:NAME)` in a patch with the variables of one machine.
 *
 * Only the text of scalars changes, so a value cannot alter the structure of the patch.
 *
 * @module
 */

import { copyDocuments } from "./copy.ts";
import { parseYaml } from "./parse.ts";
import { joinDocuments, SPEC_LAYOUT, writeYaml } from "./write.ts";

type Pairs = Readonly<Record<string, string>>;

/** The form of a variable's name. */
export const VARIABLE_NAME = /^[\w-]+$/;

/** A reference, or with a second `$` its literal text. */
const REFERENCE = /(\$?)\$\(machine:([^()\s]*)\)/g;

/** A patch for one machine, and the variables that the machine lacks. */
export interface Substitution {
  readonly text: string;
  readonly missing: readonly string[];
}

/**
 * Returns a function that writes the patch for one machine; `undefined` if the patch refers to no
 * variable.
 *
 * @param keepsEscapes Leaves `$$(machine:NAME)` as it is, for a second substitution.
 * @throws CodedError `invalidArgument` if the patch is not YAML.
 */
export function compilePatch(
  patch: string,
  keepsEscapes = false,
): ((variables: Pairs) => Substitution) | undefined {
  if (!patch.includes("$(machine:")) return undefined;
  const parsed = parseYaml(patch);
  let references = 0;
  const substitute = (variables: Pairs): Substitution => {
    const missing = new Set<string>();
    const replace = (text: string): string =>
      text.replace(REFERENCE, (all, escape: string, name: string) => {
        references++;
        if (escape !== "") return keepsEscapes ? all : all.slice(1);
        if (Object.hasOwn(variables, name)) return variables[name] ?? "";
        missing.add(name);
        return all;
      });
    const documents = copyDocuments(parsed, replace).map((each) => writeYaml(each, SPEC_LAYOUT));
    return { text: joinDocuments(documents), missing: [...missing] };
  };
  // A reference in a comment does not count.
  substitute({});
  return references === 0 ? undefined : substitute;
}

/** The patch with an example address for each reference, which fields of that type accept. */
export function withExampleValues(patch: string): string {
  return patch.replace(REFERENCE, (all, escape: string) => escape === "" ? "192.0.2.1/24" : all);
}
