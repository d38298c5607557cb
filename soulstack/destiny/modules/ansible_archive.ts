// SPDX-License-Identifier: AGPL-3.0-or-later

/** Packs the files that a host needs for an Ansible role, as JSON in gzip. @module */

import { Buffer } from "node:buffer";
import process from "node:process";

/** Loads a module on first use, because importing it would delay every run without a role. */
const load = process.getBuiltinModule;

export interface ArchivedFile {
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly isExecutable: boolean;
}

/** The content is in Latin-1, which keeps every byte and compresses better than base64. */
type Row = readonly [path: string, content: string, isExecutable: boolean];

function serialize(files: readonly ArchivedFile[]): string {
  return JSON.stringify(
    files.map((
      { path, bytes, isExecutable },
    ): Row => [path, Buffer.from(bytes).toString("latin1"), isExecutable]),
  );
}

export function digestOf(files: readonly ArchivedFile[]): string {
  const hash = load("node:crypto").createHash("sha256");
  for (const { path, bytes, isExecutable } of files) {
    hash.update(JSON.stringify([path, bytes.length, isExecutable])).update(bytes);
  }
  return hash.digest("hex");
}

export function packSync(files: readonly ArchivedFile[]): Uint8Array {
  return load("node:zlib").gzipSync(serialize(files));
}

export function pack(files: readonly ArchivedFile[]): Promise<Uint8Array> {
  return load("node:util").promisify(load("node:zlib").gzip)(serialize(files), { level: 2 });
}

export function unpack(archive: Uint8Array): ArchivedFile[] {
  const rows: Row[] = JSON.parse(load("node:zlib").gunzipSync(archive).toString());
  return rows.map(([path, content, isExecutable]) => ({
    path,
    bytes: Buffer.from(content, "latin1"),
    isExecutable,
  }));
}
