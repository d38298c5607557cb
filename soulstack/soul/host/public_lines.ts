// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which lines of a file a diff may show. An earlier run may have left a secret in any file,
 * and its sender may be gone. So a line is public only if a task without secrets has written it, or
 * if the file is as its package installed it.
 *
 * The record of a file has the checksums of its public lines. If all lines were public, it also has
 * the host's epoch, and then lines that people or programs add later are public too. A task that
 * may write a secret to an unknown path ends the epoch.
 *
 * @module
 */

import { bytesOf, type Content, type Entry, hashOf, sizeOf, unlessAbsent } from "./disk.ts";
import { type Host, runUnchecked } from "./host.ts";
import { findProgram } from "./programs.ts";
import { openRecord } from "./records.ts";

export const MAX_DIFF_BYTES = 2 ** 20;

export type Version = Pick<Entry, "content" | "mode">;

export type LineTest = (line: string) => boolean;

/** Where the new content of a file comes from. */
export type Origin =
  /** The task gives all of it. */
  | { readonly kind: "task" }
  /** The task changes the old content, and names the lines of `text`. */
  | { readonly kind: "edit"; readonly text?: string | undefined }
  /** The task changes parts of lines, so a new line may have text of any old one. */
  | { readonly kind: "substitution" }
  | { readonly kind: "copy"; readonly path: string; readonly source: Version };

export interface Change {
  readonly path: string;
  readonly before: Version | undefined;
  readonly after: Version | undefined;
  readonly origin: Origin;
}

export interface PublicLines {
  /** Takes a line of either version, without its "\n". */
  readonly isPublic: LineTest;
  /** Call when the file has its new content. */
  readonly record: () => Promise<void>;
}

/** Returns no lines for a file that gets no diff. */
function linesOf(version: Version | undefined): Set<string> | undefined {
  if (version === undefined) return new Set();
  if ((version.mode & 0o004) === 0 || sizeOf(version.content) > MAX_DIFF_BYTES) return undefined;
  const bytes = bytesOf(version.content);
  if (bytes.includes(0)) return undefined;
  return new Set(new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes).split("\n"));
}

async function isAsPackaged(host: Host, path: string, content: Content): Promise<boolean> {
  if (host.os.pkgMgr === "apt") {
    const status = unlessAbsent(() => Deno.readTextFileSync("/var/lib/dpkg/status")) ?? "";
    if (!status.includes(`\n ${path} `)) return false;
    const { createHash } = await import("node:crypto");
    return status.includes(
      `\n ${path} ${createHash("md5").update(bytesOf(content)).digest("hex")}`,
    );
  }
  if (!["dnf", "yum", "apt-rpm"].includes(host.os.pkgMgr) || !findProgram("rpm")) return false;
  const { stdout } = await runUnchecked(host, ["rpm", "-qf", "--dump", "--", path]);
  return stdout.includes(` ${await hashOf(content)} `);
}

async function loadChecksum(): Promise<(line: string) => string> {
  const { crc32 } = await import("node:zlib");
  return (line) => crc32(line).toString(36);
}

async function findRecorded(host: Host, path: string): Promise<LineTest> {
  const [epoch, ...sums] = (await openRecord(host, "lines", path)).text.split("\n");
  if (epoch && epoch === (await openRecord(host, "epoch", "/")).text) return () => true;
  const [known, checksum] = [new Set(sums), await loadChecksum()];
  return (line) => line === "" || known.has(checksum(line));
}

async function findPublic(host: Host, path: string, { content }: Version): Promise<LineTest> {
  return await isAsPackaged(host, path, content) ? () => true : await findRecorded(host, path);
}

async function beginEpoch(host: Host): Promise<string> {
  const record = await openRecord(host, "epoch", "/");
  const epoch = record.text || crypto.randomUUID();
  record.write(epoch);
  return epoch;
}

/** Call before a task writes a secret, or content that it does not know, to a file. */
export async function forgetLines(host: Host, path: string): Promise<void> {
  const { text, write } = await openRecord(host, "lines", path);
  write(text.replace(/^.*/, ""));
}

/** Call before a program runs that may write the task's secret to any file. */
export async function endEpoch(host: Host): Promise<void> {
  if (host.hasSecret) (await openRecord(host, "epoch", "/")).write("");
}

/** Classifies the lines of a change. `before` and `after` are one object if nothing changes. */
export async function classifyLines(host: Host, change: Change): Promise<PublicLines> {
  const { path, before, after, origin } = change;
  const lines = host.hasSecret ? undefined : linesOf(after);
  if (lines === undefined) return { isPublic: () => false, record: () => forgetLines(host, path) };
  const old = before === after ? lines : linesOf(before);
  const wasPublic = before === undefined || before === after || old === undefined
    ? await findRecorded(host, path)
    : await findPublic(host, path, before);
  const named = new Set(origin.kind === "edit" ? origin.text?.split(/\r?\n/) : []);
  const isCopied = origin.kind === "copy" && await findPublic(host, origin.path, origin.source);
  const isFromPublic = origin.kind === "substitution" && old?.values().every(wasPublic) === true;
  const isGiven: LineTest = (line) => {
    if (origin.kind === "substitution") return isFromPublic;
    if (origin.kind === "edit") return named.has(line) || old?.has(line) === false;
    return lines.has(line) && (!isCopied || isCopied(line));
  };
  const isPublic: LineTest = (line) => isGiven(line) || old?.has(line) === true && wasPublic(line);
  return {
    isPublic,
    async record() {
      const { write } = await openRecord(host, "lines", path);
      const shown = [...lines].filter(isPublic);
      if (after === undefined || shown.length === 0) return write("");
      const epoch = shown.length === lines.size ? await beginEpoch(host) : "";
      write([epoch, ...shown.map(await loadChecksum())].join("\n"));
    },
  };
}
