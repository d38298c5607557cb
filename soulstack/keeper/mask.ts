// SPDX-License-Identifier: AGPL-3.0-or-later

/** What is taken out of free data before it is shown or audited. @module */

import { REDACTED } from "../../base/redact.ts";
import { redactTree } from "../../base/redact_tree.ts";

/** Without what stands below the name of a secret, references to Vault, and passwords in URLs. */
export function mask(tree: unknown): unknown {
  return redactTree(tree, {
    names: /(?:jwt|signingkey|passwords|secrets|tokens)$/,
    text: (text) =>
      /vault:[\w.@-]+\/|PRIVATE KEY-----/.test(text)
        ? REDACTED
        : text.replace(/(:\/\/[^\s/:@]*:)[^\s/]+@/g, `$1${REDACTED}@`),
  });
}
