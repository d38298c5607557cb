// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replaces `$(machine:NAME)` in a patch with the variables of one machine.
 *
 * Only the text of scalars changes, so a value cannot alter the structure of the patch.
 *
 * @module
 */

import { copyDocuments } from "../lang/yaml/copy.ts";
import { parseYaml } from "../lang/yaml/parse.ts";
import { joinDocuments, SPEC_LAYOUT, writeYaml } from "../lang/yaml/write.ts";
import type { Pairs } from "./model.ts";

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
 * @throws CodedError `invalidArgument` if the patch is not YAML.
 */
export function compilePatch(patch: string): ((variables: Pairs) => Substitution) | undefined {
  if (!patch.includes("$(machine:")) return undefined;
  const parsed = parseYaml(patch);
  let references = 0;
  const substitute = (variables: Pairs): Substitution => {
    const missing = new Set<string>();
    const replace = (text: string): string =>
      text.replace(REFERENCE, (all, escape: string, name: string) => {
        references++;
        if (escape !== "") return all.slice(1);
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
