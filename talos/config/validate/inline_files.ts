// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the files of an InlineDataVolumeConfig. @module */

import { byteLength } from "../../../lib/lang/yaml/expansion.ts";
import {
  addErrors,
  addProblem,
  type Checks,
  firstProblem,
  isTrue,
  pickEntries,
  pickNumber,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { cleanPath } from "./values.ts";

/** The most files, and the most directories. */
const MAX_ENTRIES = 256;
const MAX_TOTAL_BYTES = 1 << 20;
const BLOCK_BYTES = 4096;
const MAX_PATH_BYTES = 1024;

/** Checks the paths, modes and sizes of the files. */
export function checkInlineFiles(checks: Checks, value: Fields): void {
  const files = new Map(pickEntries(value, "files"));
  const directories = new Set<string>();
  let size = 0;
  for (const [at, [path, file]] of [...files].entries()) {
    // The paths of a secret volume are secrets too.
    const fail = (problem: string | undefined): void => {
      const name = isTrue(value, "secret") ? `#${at}` : quote(path);
      addProblem(checks, problem, "files", `file ${name}: `);
    };
    const problem = pathProblem(path);
    const parts = problem === undefined ? path.split("/") : [];
    const parents = parts.slice(1).map((_, depth) => parts.slice(0, depth + 1).join("/"));
    fail(problem);
    fail(firstProblem(
      [parents.some((parent) => files.has(parent)), "a path can't be both a file and a directory"],
      [pickNumber(file, "mode") > 0o777, "mode may only contain permission bits"],
    ));
    for (const parent of parents) directories.add(parent);
    size += Math.ceil(byteLength(pickText(file, "contents")) / BLOCK_BYTES) * BLOCK_BYTES;
  }
  const limit = `exceeds the limit of ${MAX_ENTRIES}`;
  addErrors(
    checks,
    [files.size === 0, "files", "at least one file is required"],
    [files.size > MAX_ENTRIES, "files", `number of files ${files.size} ${limit}`],
    [directories.size > MAX_ENTRIES, "files", `number of directories ${directories.size} ${limit}`],
    [
      size > MAX_TOTAL_BYTES,
      "files",
      `total size of the files ${size} (each rounded up to ${BLOCK_BYTES} bytes) exceeds the ` +
      `limit of ${MAX_TOTAL_BYTES} bytes`,
    ],
  );
}

function pathProblem(path: string): string | undefined {
  const parts = path.split("/");
  return firstProblem(
    [path === "", "file path can't be empty"],
    [path.includes("\0"), "path must not contain NUL bytes"],
    [byteLength(path) > MAX_PATH_BYTES, `path exceeds the limit of ${MAX_PATH_BYTES} bytes`],
    [
      path.startsWith("/") || path === "." || path !== cleanPath(path),
      "path must be a clean relative path",
    ],
    [
      parts.some((part) => part.startsWith("..")),
      'path components starting with ".." are reserved',
    ],
    [
      parts.some((part) => byteLength(part) > 255),
      "a path component exceeds the limit of 255 bytes",
    ],
  );
}
