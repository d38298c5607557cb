// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The formats of sealed disk keys and of recovery keys. Disks and key files store them, so neither
 * the formats nor the key derivation may change.
 *
 * The server's root key and a key ID give a cluster key, which is also the recovery key. The cluster
 * key and a machine's UUID give the AES-256-GCM key. A sealed key names its key ID and its machine,
 * so unsealing needs no record of the machine or of its cluster:
 *
 *     version (1 byte), key ID (16), machine UUID (16), nonce (12), ciphertext, tag (16)
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";

/** The key that seals the disk keys of one cluster. */
export interface ClusterKey {
  /** A UUID in lower case. */
  readonly id: string;
  readonly secret: Uint8Array;
}

/** The unencrypted part of a sealed key. */
export interface SealedHeader {
  readonly keyId: string;
  readonly machineId: string;
}

const VERSION = 1;
const HEADER_BYTES = 33;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** The size limit of a disk key. Talos sends 32 bytes. */
export const MAX_DISK_KEY_BYTES = 256;

const PREFIX = "batuta-recovery-key-1";
const RECOVERY_KEY = new RegExp(`^${PREFIX}:([0-9a-f-]{36}):([0-9a-f]{64}):[0-9a-f]{8}$`);

function derive(secret: Uint8Array, purpose: string): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", secret, new Uint8Array(), purpose, 32));
}

/** Derives the cluster key with this ID. */
export function deriveClusterKey(root: Uint8Array, id: string): ClusterKey {
  return { id, secret: derive(root, `batuta cluster disk key ${id}`) };
}

function machineKey({ secret }: ClusterKey, machineId: string): Uint8Array {
  return derive(secret, `batuta machine disk key ${machineId}`);
}

/** Encrypts a machine's disk key. */
export function seal(key: ClusterKey, machineId: string, diskKey: Uint8Array): Uint8Array {
  const ids = Buffer.from((key.id + machineId).replaceAll("-", ""), "hex");
  const header = Buffer.concat([Uint8Array.of(VERSION), ids]);
  if (header.length !== HEADER_BYTES) throw new TypeError("a key ID or machine ID is not a UUID");
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", machineKey(key, machineId), nonce).setAAD(header);
  return Buffer.concat([
    header,
    nonce,
    cipher.update(diskKey),
    cipher.final(),
    cipher.getAuthTag(),
  ]);
}

/** Reads the header, which only `unseal` verifies; `undefined` for data in another format. */
export function readHeader(sealed: Uint8Array): SealedHeader | undefined {
  const size = sealed.length - HEADER_BYTES - NONCE_BYTES - TAG_BYTES;
  if (sealed[0] !== VERSION || size < 1 || size > MAX_DISK_KEY_BYTES) return undefined;
  const uuidAt = (offset: number): string =>
    sealed.subarray(offset, offset + 16).toHex()
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  return { keyId: uuidAt(1), machineId: uuidAt(17) };
}

/** Decrypts a disk key; `undefined` if none of the keys sealed it, or if it was modified. */
export function unseal(keys: readonly ClusterKey[], sealed: Uint8Array): Uint8Array | undefined {
  const header = readHeader(sealed);
  if (header === undefined) return undefined;
  const nonce = sealed.subarray(HEADER_BYTES, HEADER_BYTES + NONCE_BYTES);
  for (const key of keys.filter(({ id }) => id === header.keyId)) {
    const decipher = createDecipheriv("aes-256-gcm", machineKey(key, header.machineId), nonce)
      .setAAD(sealed.subarray(0, HEADER_BYTES)).setAuthTag(sealed.subarray(-TAG_BYTES));
    const diskKey = decipher.update(sealed.subarray(HEADER_BYTES + NONCE_BYTES, -TAG_BYTES));
    try {
      return new Uint8Array(Buffer.concat([diskKey, decipher.final()]));
    } catch {
      // The tag is wrong. Another server may have a key with the same ID.
    }
  }
  return undefined;
}

/** Formats a cluster key as one line. Its checksum detects a mistake in a copy from paper. */
export function formatRecoveryKey({ id, secret }: ClusterKey): string {
  const text = `${PREFIX}:${id}:${secret.toHex()}`;
  return `${text}:${createHash("sha256").update(text).digest("hex").slice(0, 8)}`;
}

/**
 * Parses a file with one recovery key per line. Empty lines and `#` comments are skipped.
 *
 * @throws CodedError `invalidArgument` with the number of the line, never with its content.
 */
export function parseRecoveryKeys(text: string, path: string): ClusterKey[] {
  const refuse = (reason: string) =>
    new CodedError("invalidArgument", `Cannot read recovery keys from "${path}": ${reason}`);
  const keys = text.split(/\r\n?|\n/).flatMap((raw, index) => {
    const line = raw.replace(/#.*|\s/g, "").toLowerCase();
    if (line === "") return [];
    const [, id, secret] = RECOVERY_KEY.exec(line) ?? [];
    if (id === undefined || secret === undefined) {
      throw refuse(`line ${index + 1} is not a key from "batuta ctl disk recovery-key"`);
    }
    const key = { id, secret: Uint8Array.fromHex(secret) };
    if (formatRecoveryKey(key) === line) return key;
    throw refuse(`the key in line ${index + 1} has a wrong checksum; compare it with the original`);
  });
  if (keys.length === 0) throw refuse("it contains no key");
  return keys;
}
