// SPDX-License-Identifier: AGPL-3.0-or-later

/** Generates, parses and formats WireGuard keys: 32 bytes in standard base64. @module */

import { Buffer } from "node:buffer";
import { CodedError } from "../../lib/base/errors.ts";
import { type RandomBytes, secureRandom } from "../addresses.ts";
import { publicKeyOfPrivate } from "./x25519.ts";

/** A private key and its public key, both base64. */
export interface KeyPair {
  readonly privateKey: string;
  readonly publicKey: string;
}

const KEY_SIZE = 32;

/** Makes a new key pair. */
export function generateKey(random: RandomBytes = secureRandom): KeyPair {
  const privateKey = Buffer.from(random(KEY_SIZE)).toString("base64");
  return { privateKey, publicKey: publicKeyOf(privateKey) };
}

/**
 * The public key that belongs to a private key.
 *
 * @throws CodedError `invalidArgument` if the text is not a valid key.
 */
export function publicKeyOf(privateKey: string): string {
  const bytes = publicKeyOfPrivate(keyBytes(privateKey, "private key"));
  return Buffer.from(bytes).toString("base64");
}

/** Whether a text is a WireGuard public key: canonical base64 of 32 bytes that are not all zero. */
export function isPublicKey(text: string): boolean {
  const bytes = Buffer.from(text, "base64");
  return bytes.length === KEY_SIZE && bytes.toString("base64") === text &&
    bytes.some((byte) => byte !== 0);
}

/**
 * The bytes of a key.
 *
 * @param what The key's name for the error message, which never includes the key itself.
 * @throws CodedError `invalidArgument` if the text is not a valid key.
 */
export function keyBytes(text: string, what: string): Uint8Array {
  if (!isPublicKey(text)) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read ${what}: it must be 32 bytes in standard base64`,
    );
  }
  return Uint8Array.from(Buffer.from(text, "base64"));
}
