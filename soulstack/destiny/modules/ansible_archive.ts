// SPDX-License-Identifier: AGPL-3.0-or-later

/** Packs the files that a host needs for an Ansible role: an index and the contents, in zstd. @module */

import { Buffer } from "node:buffer";
import process from "node:process";

/** Loads a module on first use, because importing it would delay every run without a role. */
const load = process.getBuiltinModule;

export const BYTECODE_FOLDER = "__pycache__";

const BLOCK_BYTES = 1 << 20;

export interface ArchivedFile {
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly isExecutable: boolean;
}

/** An item of the index, which is the first line. */
type Row = readonly [path: string, length: number, isExecutable: boolean];

function serialize(files: readonly ArchivedFile[]): Uint8Array {
  const rows = files.map((file): Row => [file.path, file.bytes.length, file.isExecutable]);
  return Buffer.concat([Buffer.from(`${JSON.stringify(rows)}\n`), ...files.map((e) => e.bytes)]);
}

/** Bytecode follows from the sources, so the digest is the same with and without it. */
export function digestOf(files: readonly ArchivedFile[]): string {
  const hash = load("node:crypto").createHash("sha256");
  for (const { path, bytes, isExecutable } of files) {
    if (path.includes(`/${BYTECODE_FOLDER}/`)) continue;
    hash.update(JSON.stringify([path, bytes.length, isExecutable])).update(bytes);
  }
  return hash.digest("hex");
}

export function packSync(files: readonly ArchivedFile[]): Uint8Array {
  return load("node:zlib").zstdCompressSync(serialize(files));
}

/** Prefers speed to size, because a host waits for the result. */
export function pack(files: readonly ArchivedFile[]): Promise<Uint8Array> {
  const { constants, zstdCompress } = load("node:zlib");
  const options = { chunkSize: BLOCK_BYTES, params: { [constants.ZSTD_c_compressionLevel]: 1 } };
  return new Promise((resolve, reject) =>
    zstdCompress(
      serialize(files),
      options,
      (error, bytes) => error ? reject(error) : resolve(bytes),
    )
  );
}

export function unpack(archive: Uint8Array): ArchivedFile[] {
  const all = load("node:zlib").zstdDecompressSync(archive, { chunkSize: BLOCK_BYTES });
  let offset = all.indexOf("\n") + 1;
  const rows: Row[] = JSON.parse(all.subarray(0, offset).toString());
  return rows.map(([path, length, isExecutable]) => {
    offset += length;
    return { path, bytes: all.subarray(offset - length, offset), isExecutable };
  });
}
