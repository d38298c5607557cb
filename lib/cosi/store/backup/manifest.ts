// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes `backup.json`, the manifest that lists the files and checksums of a state
 * backup.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { join } from "node:path";
import { CodedError } from "../../../base/errors.ts";

/** Stores whose state is a file that can be copied. */
export type FileStoreKind = "sqlite" | "kv";

/** One file of a backup. */
export interface BackupFile {
  readonly name: string;
  readonly bytes: number;
  /** In hexadecimal. */
  readonly sha256: string;
}

/** The content of `backup.json`. */
export interface Manifest {
  readonly format: typeof FORMAT;
  /** In ISO 8601. */
  readonly createdAt: string;
  /** The Batuta version that created the backup. */
  readonly version: string;
  readonly kind: FileStoreKind;
  readonly resources: number;
  /** The state's format version. Absent in backups from releases that supported only format 1. */
  readonly stateFormat?: number | undefined;
  readonly state: BackupFile;
  /** Events and kernel logs of machines; absent where none were kept. */
  readonly machineStore?: BackupFile | undefined;
  readonly auditLog?: BackupFile | undefined;
  /** The server's own CA; absent if it has none. */
  readonly caCertificate?: BackupFile | undefined;
  readonly caKey?: BackupFile | undefined;
}

const FORMAT = 1;
const NAME = "backup.json";
const OPTIONAL_FILES = ["machineStore", "auditLog", "caCertificate", "caKey"] as const;

/** Computes the size and checksum of a completely written backup file. */
export async function describeFile(directory: string, name: string): Promise<BackupFile> {
  using file = await Deno.open(join(directory, name));
  const hash = createHash("sha256");
  let bytes = 0;
  for await (const chunk of file.readable) {
    hash.update(chunk);
    bytes += chunk.length;
  }
  return { name, bytes, sha256: hash.digest("hex") };
}

/** Writes the manifest. */
export async function writeManifest(
  directory: string,
  manifest: Omit<Manifest, "format">,
): Promise<Manifest> {
  const whole = { format: FORMAT, ...manifest } as const;
  const text = `${JSON.stringify(whole, undefined, 2)}\n`;
  await Deno.writeTextFile(join(directory, NAME), text, { mode: 0o600 });
  return whole;
}

/**
 * Reads the manifest and verifies the sizes and checksums of the files.
 *
 * @throws CodedError `invalidArgument` if the directory is not a backup, `dataLoss` if it is
 * damaged.
 */
export async function readManifest(directory: string): Promise<Manifest> {
  const manifest = parseManifest(directory, await readText(directory));
  for (const expected of [manifest.state, ...OPTIONAL_FILES.map((part) => manifest[part])]) {
    if (expected === undefined) continue;
    const found = await describeFile(directory, expected.name).catch(() => undefined);
    if (found?.bytes === expected.bytes && found.sha256 === expected.sha256) continue;
    throw new CodedError(
      "dataLoss",
      `Cannot restore "${directory}": its file "${expected.name}" is ${
        found === undefined
          ? "missing"
          : found.bytes === expected.bytes
          ? "damaged"
          : `damaged: it has ${found.bytes} of ${expected.bytes} bytes`
      }; use another backup`,
    );
  }
  return manifest;
}

async function readText(directory: string): Promise<string> {
  try {
    return await Deno.readTextFile(join(directory, NAME));
  } catch (cause) {
    throw new CodedError(
      "invalidArgument",
      `Cannot restore "${directory}": the directory is not a complete backup: "${NAME}" cannot be read`,
      { cause },
    );
  }
}

function parseManifest(directory: string, text: string): Manifest {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    value = undefined;
  }
  if (isManifest(value)) return value;
  const format = isRecord(value) ? value.format : undefined;
  throw new CodedError(
    "invalidArgument",
    typeof format === "number" && format !== FORMAT
      ? `Cannot restore "${directory}": the backup has format ${format}, but this release supports only format ${FORMAT}`
      : `Cannot restore "${directory}": "${NAME}" is not a valid Batuta backup manifest`,
  );
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

function isManifest(value: unknown): value is Manifest {
  return isRecord(value) && value.format === FORMAT && typeof value.createdAt === "string" &&
    typeof value.version === "string" && typeof value.resources === "number" &&
    (value.kind === "sqlite" || value.kind === "kv") && isFile(value.state) &&
    OPTIONAL_FILES.every((part) => value[part] === undefined || isFile(value[part]));
}

function isFile(value: unknown): value is BackupFile {
  // A name with a path could reach outside of the backup.
  return isRecord(value) && typeof value.name === "string" && !/[/\\]/.test(value.name) &&
    typeof value.bytes === "number" && typeof value.sha256 === "string";
}
