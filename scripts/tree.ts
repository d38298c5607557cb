// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the repository's files and prints the findings of the check scripts. @module */

import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

/** Absolute path of the repository, without a final slash. */
export const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");

/** Folders that contain no source files of the repository. */
const IGNORED_FOLDERS = new Set([".git", ".deno", "coverage", "dist", "node_modules"]);

/** One violation: where it is, and what to do about it. */
export interface Finding {
  /** Path relative to the repository. */
  readonly file: string;
  /** The 1-based line number, if the finding concerns one line. */
  readonly line?: number;
  readonly message: string;
}

/**
 * Lists the files under a folder as sorted relative paths, skipping {@linkcode IGNORED_FOLDERS} folders.
 */
export function listFiles(root: string = ROOT): string[] {
  const files: string[] = [];
  const walk = (folder: string): void => {
    for (const entry of Deno.readDirSync(folder)) {
      const path = join(folder, entry.name);
      if (entry.isDirectory) {
        if (!IGNORED_FOLDERS.has(entry.name)) walk(path);
      } else if (entry.isFile) files.push(relative(root, path));
    }
  };
  walk(root);
  return files.sort();
}

/** Reads files into memory by their relative path. */
export function readFiles(
  files: readonly string[],
  root: string = ROOT,
): ReadonlyMap<string, string> {
  return new Map(files.map((file) => [file, Deno.readTextFileSync(join(root, file))]));
}

/** Whether a path is a `.ts` or `.tsx` file. */
export function isModule(file: string): boolean {
  return /\.tsx?$/.test(file);
}

/** Whether a path is a test file or is under `tests/`. */
export function isTest(file: string): boolean {
  return file.endsWith("_test.ts") || file.startsWith("tests/");
}

/** Whether a file is generated, and so exempt from the limits on size and folder depth. */
export function isGenerated(file: string): boolean {
  return /^(?:proto|client)\/gen\//.test(file) || file.endsWith("_pb.ts");
}

/** Formats findings one per line, as `file:line: message`. */
function renderFindings(findings: readonly Finding[]): string {
  return findings
    .map(({ file, line, message }) => `${file}${line === undefined ? "" : `:${line}`}: ${message}`)
    .join("\n");
}

/** Prints the outcome of a check and returns its exit code. */
export function reportFindings(check: string, findings: readonly Finding[]): number {
  if (findings.length === 0) {
    console.log(`${check}: ok`);
    return 0;
  }
  console.error(renderFindings(findings));
  console.error(`${check}: ${findings.length} violation${findings.length === 1 ? "" : "s"}`);
  return 1;
}

/** The package of a path, with its slash; for a file in the root, the file name. */
export function packageOf(file: string): string {
  return /^(?:(?:lib|adapters)\/\w+|proto\/gen|resources\/templates|[^/]+)\//.exec(file)?.[0] ??
    file;
}
