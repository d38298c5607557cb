// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encrypts the database values that may contain secrets: run specifications, requests, replies and
 * states.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv, createHmac, randomBytes } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";

const [NONCE_BYTES, TAG_BYTES] = [12, 16];

/**
 * AES-256-GCM. `owner` names the row and derives its key, so a ciphertext cannot be moved to
 * another row.
 */
export class Seal {
  readonly #key: string;

  constructor(key: string) {
    this.#key = key;
  }

  close(owner: string, plain: Uint8Array | string): string {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv("aes-256-gcm", this.#derive(`key ${owner}`), nonce);
    return Buffer.concat([
      nonce,
      cipher.update(Buffer.from(plain)),
      cipher.final(),
      cipher.getAuthTag(),
    ]).toString("base64");
  }

  open(owner: string, sealed: string): Buffer {
    try {
      const bytes = Buffer.from(sealed, "base64");
      if (bytes.length < NONCE_BYTES + TAG_BYTES) throw new RangeError("The value is cut short");
      const cipher = createDecipheriv(
        "aes-256-gcm",
        this.#derive(`key ${owner}`),
        bytes.subarray(0, NONCE_BYTES),
      );
      cipher.setAuthTag(bytes.subarray(-TAG_BYTES));
      return Buffer.concat([
        cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)),
        cipher.final(),
      ]);
    } catch {
      throw new CodedError(
        "dataLoss",
        `Cannot decrypt "${owner}": the PostgreSQL row is damaged, or was encrypted with another key`,
      );
    }
  }

  closeJson(owner: string, value: unknown): string {
    return this.close(owner, JSON.stringify(value));
  }

  openJson<T>(owner: string, sealed: string): T {
    return JSON.parse(this.open(owner, sealed).toString());
  }

  /** A keyed hash: it distinguishes texts without allowing password guessing. */
  digest(text: string): string {
    return this.#derive(`digest ${text}`).toString("hex", 0, 16);
  }

  #derive(text: string): Buffer {
    return createHmac("sha256", this.#key).update(text).digest();
  }
}
