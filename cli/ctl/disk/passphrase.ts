// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl disk passphrase`: unseals a partition's LUKS passphrase with a recovery key. @module */

import { Buffer } from "node:buffer";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  type ClusterKey,
  parseRecoveryKeys,
  readHeader,
  unseal,
} from "../../../resources/encryption/sealed_key.ts";
import { readText } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import { print } from "../output/print.ts";
import type { Format } from "../output/formats.ts";

/** Prints the passphrase. In a pipe it has no line break, which `cryptsetup` would read as a part. */
export function runPassphrase(tokenPath: string, keyPath: string, format: Format): void {
  if (tokenPath === "-" && (keyPath === "-" || Deno.stdin.isTerminal())) {
    throw usageError('pipe "cryptsetup token export --token-id 0 PARTITION" in, or name a file');
  }
  const keys = parseRecoveryKeys(readText(keyPath), keyPath);
  const passphrase = passphraseOf(readText(tokenPath), keys);
  print(format, { passphrase }, () => passphrase + (Deno.stdout.isTerminal() ? "\n" : ""));
}

/**
 * Unseals the passphrase.
 *
 * @param json One LUKS2 token, or all the metadata of a LUKS2 header.
 */
export function passphraseOf(json: string, keys: readonly ClusterKey[]): string {
  const tokens = [...json.matchAll(/"sealedData"\s*:\s*"([^"]*)"/g)]
    // cryptsetup escapes slashes.
    .map(([, text = ""]) => new Uint8Array(Buffer.from(text.replaceAll("\\/", "/"), "base64")));
  for (const sealed of tokens) {
    const diskKey = unseal(keys, sealed);
    if (diskKey !== undefined) return diskKey.toBase64();
  }
  const [header] = tokens.flatMap((sealed) => readHeader(sealed) ?? []);
  const reason = tokens.length === 0
    ? 'the input is not a KMS token from "cryptsetup token export --token-id 0 PARTITION"'
    : header === undefined
    ? "the partition was not sealed by a Batuta server"
    : keys.some(({ id }) => id === header.keyId)
    ? "the token is damaged, or the recovery key is from another server"
    : `the partition needs the recovery key with the ID ${header.keyId}`;
  throw new CodedError("invalidArgument", `Cannot unseal the passphrase: ${reason}`);
}
