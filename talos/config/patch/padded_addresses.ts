// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds addresses and URLs in a patch that have whitespace around them. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { YamlNode } from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";

/** A URL, a DNS name, an image or an IP address, with an optional port, prefix length or path. */
const ADDRESS =
  /^(?:[a-z]+:\/\/\S+|[\w-]+\.[\w.-]+(?:[:/]\S*)?|\[?[\da-f]*:[\da-f]*:[\da-f:.]*(?:[\]/]\S*)?)$/i;

/** Keys whose content is free text or a secret, in which whitespace may be intended. */
const FREE_TEXT =
  /^(?:contents?|pods?|env|environment|auth|manifest|\w*annotations|\w*headers)$|pass|token|secret|key/i;

function findPadded(node: YamlNode): YamlNode[] {
  if (node.kind === "seq") return node.items.flatMap(findPadded);
  if (node.kind === "map") {
    return node.entries.flatMap(({ key, value }) => FREE_TEXT.test(key) ? [] : findPadded(value));
  }
  const trimmed = node.text.trim();
  return trimmed !== node.text && ADDRESS.test(trimmed) ? [node] : [];
}

/**
 * Rejects an address with whitespace around it. Talos accepts most and fails only when it connects.
 *
 * @throws CodedError `invalidArgument` with the line, but not the value, which may hold a password.
 */
export function rejectPaddedAddresses(patch: string): void {
  const { roots, position } = parseConfigText(patch);
  const [first] = roots.flatMap(({ node }) => findPadded(node));
  if (first === undefined) return;
  throw new CodedError(
    "invalidArgument",
    `has a space or line break around the address at line ${
      position(first.offset).line
    }; remove it from the config patch`,
  );
}
