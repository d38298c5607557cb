// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the text of patches and manifests as the server does, without a server. @module */

import { codeOf, detailOf, formatError } from "../../lib/base/errors.ts";
import { oneLine } from "../../lib/base/words.ts";
import { parseManifests } from "../../lib/lang/yaml/manifests.ts";
import { isSecretName, SECRET_NAME_RULE } from "../../lib/lang/secret_references.ts";
import { listedSecrets } from "../config/config_secret.ts";
import { ANNOTATION_SECRETS } from "../labels.ts";
import type { Described } from "./model.ts";
import { type PatchProblem, patchProblems } from "../../talos/config/patch/problems.ts";

/** The errors in a patch. */
export function checkPatch(text: string, talosVersion?: string): readonly PatchProblem[] {
  if (text.trim() === "") return [{ message: "the patch is empty" }];
  return patchProblems(text, talosVersion).map((each) => ({
    ...each,
    message: oneLine(each.message).trim(),
  }));
}

/** The errors in the manifests of a group. */
export function checkManifests(text: string): readonly PatchProblem[] {
  try {
    parseManifests(text);
    return [];
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    const message = String(detailOf(error, "reason") ?? formatError(error));
    return [{ message, line: Number(detailOf(error, "line")) || undefined }];
  }
}

/** The errors in the references to secrets. The server judges a text that lists none. */
export function checkSecrets(text: string, { annotations = {} }: Described): PatchProblem[] {
  if (!annotations[ANNOTATION_SECRETS]) return [];
  const listed = listedSecrets({ annotations });
  const problems: PatchProblem[] = listed.filter((name) => !isSecretName(name))
    .map(() => ({ message: `each name in ${ANNOTATION_SECRETS} ${SECRET_NAME_RULE}` }));
  for (const [index, line] of text.split("\n").entries()) {
    for (const [, name = "", end] of line.matchAll(/\$\(secret:([^()]*)(\)?)/g)) {
      // A malformed name is not shown: it may be the value itself.
      const message = end === "" || !isSecretName(name)
        ? `the name in $(secret:NAME) ${SECRET_NAME_RULE}`
        : !listed.includes(name) && `the annotation ${ANNOTATION_SECRETS} must list "${name}"`;
      if (message) problems.push({ message, line: index + 1 });
    }
  }
  return problems;
}
