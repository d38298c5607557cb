// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the placeholders of other tools, such as talhelper, in the secret fields of a patch. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { YamlNode } from "../../lib/lang/yaml/node.ts";
import { readHeader } from "./config_load.ts";
import { parseConfigText } from "./config_text.ts";
import { isSecretPath } from "./redact.ts";
import { MAIN_KIND } from "./schema/schema.ts";

/** `${NAME}`, also with a default, or a Go template. */
const PLACEHOLDER = /\$\{[A-Za-z_]\w*(?::?[-=?][^{}]*)?\}|^\{\{-? *[.\w].*\}\}$/;

/** The credential of an extension service. Talos expands no variable in it. */
const CREDENTIAL = /^(?=\w*(?:KEY|TOKEN|SECRET|PASSWORD))\w+=["']?\$\{/i;

function findPlaceholders(
  kind: string,
  node: YamlNode,
  path: readonly string[],
): [string, number][] {
  if (node.kind === "seq") {
    return node.items.flatMap((item, at) => findPlaceholders(kind, item, [...path, `${at}`]));
  }
  if (node.kind === "map") {
    return node.entries.flatMap(({ key, value }) => findPlaceholders(kind, value, [...path, key]));
  }
  const isSecret = isSecretPath(kind, path) ||
    kind === "ExtensionServiceConfig" && path[0] === "environment" && CREDENTIAL.test(node.text);
  return isSecret && PLACEHOLDER.test(node.text) ? [[path.join("."), node.offset]] : [];
}

/**
 * Rejects a patch whose placeholder would become a password or a key.
 *
 * @throws CodedError `invalidArgument` with the field and its line, but not its value.
 */
export function rejectPlaceholders(patch: string): void {
  const { roots, position } = parseConfigText(patch);
  const [first] = roots.flatMap(({ node }) =>
    node.kind === "map" ? findPlaceholders(readHeader(node).kind || MAIN_KIND, node, []) : []
  );
  if (first === undefined) return;
  throw new CodedError(
    "invalidArgument",
    `has a placeholder in ${first[0]} at line ${position(first[1]).line}, and its text would ` +
      'become the secret; store the value with "batuta ctl secret set", and write $(secret:NAME)',
  );
}
