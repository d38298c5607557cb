// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a client trust the server's built-in CA: the client downloads the CA certificate without
 * verification, and compares it with a fingerprint that it got from the server's operator.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { shellWord } from "../../lib/base/shell.ts";

/** The path of the CA certificate on the API port. */
export const CA_PATH = "/auth/ca.pem";

/**
 * The hash of the whole file, as `sha256sum` prints it, so that no extra certificate can be added.
 */
export function fingerprintOf(caPem: string): string {
  return createHash("sha256").update(caPem).digest("hex");
}

/** The arguments of `batuta ctl` that log in to a server. */
export function loginArguments(url: string, caPem: string | undefined): string {
  const word = shellWord(url);
  return `login ${word}${caPem === undefined ? "" : ` --fingerprint ${fingerprintOf(caPem)}`}`;
}
