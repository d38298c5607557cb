// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encrypts records of the machine store if the configuration enables encryption.
 *
 * The first byte of a record says whether it is encrypted, so one store can hold both kinds.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import type { Secret } from "../../lib/base/redact.ts";

const PLAIN = 0;
const SEALED = 1;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const ALGORITHM = "aes-256-gcm";

/** Converts content to stored records and back. */
export interface RecordCipher {
  seal(content: Uint8Array): Uint8Array;
  /** Throws `failedPrecondition` if no configured key decrypts the record. */
  open(record: Uint8Array): Uint8Array;
}

/**
 * Creates a cipher. Without a current key it writes plaintext records; without any key it can read
 * only those.
 *
 * @param previous Earlier keys, used only for decryption.
 */
export function createRecordCipher(
  current: Secret<Uint8Array> | undefined,
  previous: readonly Secret<Uint8Array>[] = [],
): RecordCipher {
  const derived = current === undefined ? undefined : derive(current);
  const openers = [...(derived === undefined ? [] : [derived]), ...previous.map(derive)];
  return {
    seal: (content) => {
      if (derived === undefined) return joined(Uint8Array.of(PLAIN), content);
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv(ALGORITHM, derived, nonce);
      const body = Buffer.concat([cipher.update(content), cipher.final()]);
      return joined(Uint8Array.of(SEALED), nonce, body, cipher.getAuthTag());
    },
    open: (record) => {
      if (record[0] === PLAIN) return record.subarray(1);
      return openWithAny(record, openers);
    },
  };
}

/**
 * Derives a separate key, so that records of the machine store and of the state store cannot be
 * confused.
 */
function derive(key: Secret<Uint8Array>): Uint8Array {
  return Buffer.from(hkdfSync("sha256", key.reveal(), "", "batuta machine store", 32));
}

function openWithAny(record: Uint8Array, keys: readonly Uint8Array[]): Uint8Array {
  let cause: unknown;
  for (const key of keys) {
    try {
      return openSealed(record, key);
    } catch (error) {
      cause = error;
    }
  }
  throw unreadable(cause);
}

function openSealed(record: Uint8Array, key: Uint8Array): Uint8Array {
  const nonce = record.subarray(1, 1 + NONCE_BYTES);
  const body = record.subarray(1 + NONCE_BYTES, record.length - TAG_BYTES);
  const decipher = createDecipheriv(ALGORITHM, key, nonce);
  decipher.setAuthTag(record.subarray(record.length - TAG_BYTES));
  return joined(decipher.update(body), decipher.final());
}

function unreadable(cause?: unknown): CodedError {
  return new CodedError(
    "failedPrecondition",
    "Cannot read a log line or event of the machine store: none of the keys in state.key can decrypt it",
    cause === undefined ? {} : { cause },
  );
}

function joined(...parts: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts));
}
