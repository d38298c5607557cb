// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encrypts and decrypts backup files; docs/reference/formats.md describes the layout.
 *
 * Each file has its own random key, so frame numbers (the nonces) start at zero. Each frame
 * authenticates the header, and only the last frame is short, so any change, reordering, truncation
 * or addition is detected.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { type BorrowedChunks, type ChunkReader, type Chunks, free, readChunks } from "./chunks.ts";
import { checkedSnapshot } from "./snapshot.ts";

/** The unencrypted metadata of a backup. */
export interface BackupHeader {
  /** Set if the file has a server's own state in place of an etcd snapshot. */
  readonly content?: "server" | undefined;
  /** The name of the cluster, or the host name of the server. */
  readonly cluster: string;
  readonly uuid: string;
  /** The creation time, rounded down to a whole second. */
  readonly createdMs: number;
  readonly versions: Readonly<Record<"talos" | "kubernetes" | "etcd", string>>;
}

/**
 * The keys that encrypt Kubernetes Secrets in the snapshot, named as in the machine configuration.
 */
export interface SecretsAtRest {
  readonly aescbcEncryptionSecret?: string | undefined;
  readonly secretboxEncryptionSecret?: string | undefined;
}

/** The content of a backup file. */
export interface Backup {
  readonly header: BackupHeader;
  readonly secrets: SecretsAtRest;
  readonly snapshot: Chunks;
}

/** The key that decrypts a backup: the cluster's backup key, or private recovery keys. */
export type DecryptionKey = { readonly key: Uint8Array } | {
  readonly identities: readonly string[];
};

/** The file key, encrypted for each party that may decrypt the file, in base64. */
interface Slots {
  readonly cluster: string;
  readonly age?: string;
}

type Bytes = Uint8Array<ArrayBuffer>;

const MAGIC = Buffer.from("BATUTA-ETCD");
const VERSION = 1;
const FRAME_BYTES = 65_536;
/** Frames that are processed concurrently. One at a time, each would wake two threads. */
const BATCH_FRAMES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const MAX_JSON_BYTES = 1 << 20;

/** Encrypts a backup. The file gets a valid last frame only if the snapshot is complete. */
export async function* sealBackup(
  { header, secrets, snapshot }: Backup,
  clusterKey: Uint8Array,
  recoveryKeys: readonly string[],
): BorrowedChunks {
  const raw = crypto.getRandomValues(new Uint8Array(32));
  const key = await importKey(raw);
  const head = Buffer.from(
    JSON.stringify({
      ...header,
      slots: await wrap(raw, await importKey(clusterKey), recoveryKeys),
    }),
  );
  yield Buffer.concat([MAGIC, Uint8Array.of(VERSION), withLength(head)]);
  const bound = sha256(head);
  const reader = readChunks(async function* () {
    yield withLength(Buffer.from(JSON.stringify(secrets)));
    yield* header.content === "server" ? snapshot : checkedSnapshot(snapshot);
  }());
  try {
    const seal = (plain: Bytes, nonce: Bytes) => encrypt(key, nonce, bound, plain);
    for await (const frame of mapFrames(reader, FRAME_BYTES, seal)) {
      yield frame;
      free(frame);
    }
  } finally {
    await reader[Symbol.asyncDispose]();
  }
}

/**
 * Decrypts a backup file. Reading the snapshot throws `dataLoss` on corruption, at the latest at
 * its end.
 */
export async function openBackup(file: ChunkReader, opener: DecryptionKey): Promise<Backup> {
  const backup = await decryptBackup(file, opener);
  if (backup.header.content === "server") {
    throw new CodedError(
      "invalidArgument",
      'The file is a backup of the server, not of a cluster\'s etcd: open it with "batuta state restore"',
    );
  }
  return { ...backup, snapshot: checkedSnapshot(backup.snapshot) };
}

/**
 * Like {@linkcode openBackup}, but does not compute etcd's checksum again. The frames still prove
 * that the snapshot is the one whose checksum {@linkcode sealBackup} verified.
 */
export async function decryptBackup(file: ChunkReader, opener: DecryptionKey): Promise<Backup> {
  const start = await file.fill(new Uint8Array(MAGIC.length + 1));
  if (!MAGIC.equals(start.subarray(0, -1))) {
    throw new CodedError("dataLoss", "The file is not an etcd backup written by Batuta");
  }
  if (start.at(-1) !== VERSION) {
    throw new CodedError(
      "unsupported",
      `The backup has format ${
        start.at(-1)
      }, a file format version that this program cannot read: use a newer release of Batuta`,
    );
  }
  const head = await readWithLength(file);
  const { slots, ...header } = parseJson<BackupHeader & { slots?: Slots }>(head);
  const raw = await unwrap(slots, opener).catch((error) => {
    if (header.content !== "server") throw error;
    throw new CodedError("permissionDenied", "The key cannot decrypt this backup of the server");
  });
  const key = await importKey(raw);
  const plain = readChunks(openFrames(file, key, sha256(head)));
  // Decrypting the first frame also authenticates the header.
  const secrets = parseJson<SecretsAtRest>(await readWithLength(plain));
  return { header, secrets, snapshot: plain.rest() };
}

function openFrames(file: ChunkReader, key: CryptoKey, bound: Bytes): Chunks {
  return mapFrames(file, FRAME_BYTES + TAG_BYTES, async (sealed, nonce, number) => {
    const plain = await decrypt(key, nonce, bound, sealed);
    if (plain === undefined) throw damaged(`frame ${number}`);
    return plain;
  });
}

/** Splits a stream into frames and converts each. Only the last one is short, and may be empty. */
async function* mapFrames(
  reader: ChunkReader,
  frameBytes: number,
  convert: (frame: Bytes, nonce: Bytes, number: number) => Promise<Bytes>,
): Chunks {
  const buffer = new Uint8Array(BATCH_FRAMES * frameBytes);
  for (let number = 0, isLast = false; !isLast;) {
    const batch = await reader.fill(buffer);
    const converted: Promise<Bytes>[] = [];
    for (let at = 0; at < buffer.length && !isLast; at += frameBytes, number++) {
      const frame = batch.subarray(at, at + frameBytes);
      isLast = frame.length < frameBytes;
      converted.push(convert(frame, nonceOf(number, isLast), number));
    }
    // In order, so that an error names the first damaged frame.
    for (const result of await Promise.allSettled(converted)) {
      if (result.status === "rejected") throw result.reason;
      yield result.value;
    }
  }
}

async function wrap(
  key: Bytes,
  clusterKey: CryptoKey,
  recoveryKeys: readonly string[],
): Promise<Slots> {
  const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
  const cluster = Buffer.concat([nonce, await encrypt(clusterKey, nonce, MAGIC, key)]).toString(
    "base64",
  );
  if (recoveryKeys.length === 0) return { cluster };
  const encrypter = new (await import("age-encryption")).Encrypter();
  for (const recipient of recoveryKeys) encrypter.addRecipient(recipient);
  return { cluster, age: (await encrypter.encrypt(key)).toBase64() };
}

async function unwrap(slots: Slots | undefined, opener: DecryptionKey): Promise<Uint8Array> {
  if ("key" in opener) {
    const slot = Buffer.from(String(slots?.cluster), "base64");
    const key = await decrypt(
      await importKey(opener.key),
      slot.subarray(0, NONCE_BYTES),
      MAGIC,
      slot.subarray(NONCE_BYTES),
    );
    if (key !== undefined) return key;
    throw new CodedError(
      "dataLoss",
      "The key of this cluster cannot decrypt the backup: the etcd backup was encrypted with another key, or is damaged",
    );
  }
  if (slots?.age === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "The backup was made without etcdBackup.recoveryKeys, so no recovery key can decrypt it",
    );
  }
  const decrypter = new (await import("age-encryption")).Decrypter();
  try {
    for (const identity of opener.identities) decrypter.addIdentity(identity);
    return await decrypter.decrypt(Uint8Array.fromBase64(slots.age));
  } catch {
    // The library's error is dropped, because it can contain a malformed private key.
    throw new CodedError("permissionDenied", "None of these recovery keys can decrypt the backup");
  }
}

function sha256(bytes: Uint8Array): Bytes {
  return new Uint8Array(createHash("sha256").update(bytes).digest());
}

function nonceOf(number: number, isLast: boolean): Bytes {
  const nonce = Buffer.alloc(NONCE_BYTES);
  nonce.writeUIntBE(number, 5, 6);
  nonce[NONCE_BYTES - 1] = Number(isLast);
  return nonce;
}

// Web Crypto is three times as fast as node:crypto here, and runs on another thread.
function importKey(bytes: Uint8Array): Promise<CryptoKey> {
  return crypto.subtle.importKey("raw", new Uint8Array(bytes), "AES-GCM", false, [
    "encrypt",
    "decrypt",
  ]);
}

async function encrypt(
  key: CryptoKey,
  iv: Bytes,
  additionalData: Bytes,
  plain: Bytes,
): Promise<Bytes> {
  return new Uint8Array(
    await crypto.subtle.encrypt({ name: "AES-GCM", iv, additionalData }, key, plain),
  );
}

function decrypt(
  key: CryptoKey,
  iv: Bytes,
  additionalData: Bytes,
  sealed: Bytes,
): Promise<Bytes | undefined> {
  return crypto.subtle.decrypt({ name: "AES-GCM", iv, additionalData }, key, sealed)
    .then((plain) => new Uint8Array(plain), () => undefined);
}

function withLength(bytes: Uint8Array): Uint8Array {
  const framed = Buffer.concat([new Uint8Array(4), bytes]);
  framed.writeUInt32BE(bytes.length);
  return framed;
}

async function readWithLength(reader: ChunkReader): Promise<Uint8Array> {
  const length = new DataView((await reader.fill(new Uint8Array(4))).buffer).getUint32(0);
  if (length > MAX_JSON_BYTES) throw damaged("its header");
  return await reader.fill(new Uint8Array(length));
}

function parseJson<T>(bytes: Uint8Array): T {
  try {
    return { ...JSON.parse(new TextDecoder().decode(bytes)) };
  } catch {
    throw damaged("its header");
  }
}

function damaged(where: string): CodedError {
  return new CodedError("dataLoss", `The backup is damaged or truncated in ${where}`);
}
