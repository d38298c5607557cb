// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compresses and encrypts the records of the state store.
 *
 * The format is compatible with other COSI programs. A compressed record starts with 0x00 and the
 * algorithm's letter. An encrypted record starts with 0x01 and a 12-byte nonce, and contains a
 * compressed or plain record. A plain record is a protobuf message and starts with neither byte.
 *
 * @module
 */

import { randomFillSync } from "node:crypto";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { CodedError } from "../../base/errors.ts";
import { type Gcm, NONCE_SIZE, RUNTIME_GCM, TAG_SIZE } from "./gcm.ts";

const COMPRESSED = 0x00;
const ENCRYPTED = 0x01;
const ZSTD = 0x7a; // The letter "z".

const HEAD_SIZE = 1 + NONCE_SIZE;

/**
 * Records below this size in bytes are not compressed. Compression would take longer than the rest
 * of the write and save only a few hundred bytes.
 */
const COMPRESS_FROM = 2048;

/** The maximum decompressed size in bytes. It guards against a damaged record with a huge size. */
const RECORD_LIMIT = 64 << 20;

/** A known text that each store keeps encrypted, to detect a wrong key even in an empty state. */
export const KEY_CHECK = new TextEncoder().encode("state key check");

/** The keys of a store. */
export interface StateKeys {
  /** The 32-byte key that encrypts new records. */
  readonly current: Uint8Array;
  /** Older 32-byte keys, tried on records that `current` cannot decrypt. */
  readonly previous?: readonly Uint8Array[] | undefined;
  /**
   * Whether unencrypted records are accepted too, for encrypting a previously unencrypted state.
   */
  readonly acceptPlain?: boolean | undefined;
}

/** Converts protobuf-encoded resources to stored records and back. */
export interface Codec {
  /** Compresses and encrypts. */
  seal(wire: Uint8Array): Uint8Array;
  /**
   * Decrypts and decompresses. Throws `failedPrecondition` for an unencrypted record when a key is
   * configured, or the reverse. Throws `dataLoss` if the record is damaged or no key decrypts it.
   */
  open(record: Uint8Array): Uint8Array;
}

function encrypt(gcm: Gcm, key: Uint8Array, plain: Uint8Array): Uint8Array {
  const record = new Uint8Array(HEAD_SIZE + plain.length + TAG_SIZE);
  record[0] = ENCRYPTED;
  const nonce = randomFillSync(record.subarray(1, HEAD_SIZE));
  gcm.encrypt(key, nonce, plain, record.subarray(HEAD_SIZE));
  return record;
}

function decompress(record: Uint8Array): Uint8Array {
  if (record[1] !== ZSTD) {
    throw new CodedError(
      "dataLoss",
      `Cannot read record: compression ${
        record[1]
      } is unknown (the record is in the server's state store)`,
    );
  }
  try {
    const plain = zstdDecompressSync(record.subarray(2), { maxOutputLength: RECORD_LIMIT });
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.byteLength);
  } catch (cause) {
    throw new CodedError(
      "dataLoss",
      "Cannot read record: its compressed data are damaged in the state store",
      {
        cause,
      },
    );
  }
}

function decrypt(gcm: Gcm, keys: StateKeys | undefined, record: Uint8Array): Uint8Array {
  if (record[0] !== ENCRYPTED) {
    if (keys === undefined || keys.acceptPlain) return record;
    throw new CodedError(
      "failedPrecondition",
      "Cannot read record: it is not encrypted, but state.key is configured; encrypt " +
        'the state with "batuta key rotate --from-unencrypted" while the server is stopped',
    );
  }
  if (keys === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot read record: it is encrypted; set state.key to its encryption key, so that the server can read its state store",
    );
  }
  if (record.length < HEAD_SIZE + TAG_SIZE) {
    throw new CodedError(
      "dataLoss",
      `Cannot read record: it is truncated to ${record.length} bytes in the state store`,
    );
  }
  for (const key of [keys.current, ...keys.previous ?? []]) {
    const plain = gcm.decrypt(key, record.subarray(1, HEAD_SIZE), record.subarray(HEAD_SIZE));
    if (plain !== undefined) return plain;
  }
  const tried = keys.previous?.length
    ? "neither state.key nor state.key.previous decrypts it"
    : "state.key does not decrypt it";
  throw new CodedError(
    "dataLoss",
    `Cannot read record: ${tried}, or the record is damaged in the server's state store`,
  );
}

/** Creates a codec; without keys nothing is encrypted, and encrypted records are refused. */
export function createCodec(keys: StateKeys | undefined, gcm = RUNTIME_GCM): Codec {
  return {
    seal(wire) {
      let record = wire;
      if (wire.length >= COMPRESS_FROM) {
        const packed = zstdCompressSync(wire);
        if (packed.length + 2 < wire.length) {
          record = new Uint8Array(packed.length + 2);
          record[0] = COMPRESSED;
          record[1] = ZSTD;
          record.set(packed, 2);
        }
      }
      return keys === undefined ? record : encrypt(gcm, keys.current, record);
    },
    open(record) {
      const plain = decrypt(gcm, keys, record);
      return plain[0] === COMPRESSED ? decompress(plain) : plain;
    },
  };
}
