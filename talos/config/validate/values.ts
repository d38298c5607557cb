// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rules for paths, sizes and names that several kinds of documents share. @module */

import { posix } from "node:path";
import { byteLength } from "../../../lib/lang/yaml/expansion.ts";
import { parseBytes } from "../schema/scalars.ts";
import { firstProblem, pickText, quote } from "./checks.ts";

/** The highest ID of a user or a group. */
export const MAX_ID = 4_294_967_294;

/** A path without `.`, `..`, repeated slashes or a trailing slash. */
export function cleanPath(path: string): string {
  return posix.normalize(path).replace(/(?<=.)\/$/, "");
}

/** Whether a path lies in a folder, at any depth. */
export function isUnder(path: string, folder: string): boolean {
  return path !== folder && path.startsWith(folder === "/" ? folder : `${folder}/`);
}

/** Why a text is not an absolute path, or `undefined`. */
export function absolutePathProblem(what: string, path: string): string | undefined {
  if (path === "") return `${what} is required`;
  return path.startsWith("/") ? undefined : `${what} ${quote(path)} must be an absolute path`;
}

/** The size at a path in bytes, without its sign; 0 for none and for a percentage. */
export function pickBytes(root: unknown, path: string): number {
  const size = pickText(root, path).replace(/^-/, "");
  return size === "" || size.includes("%") ? 0 : parseBytes(size);
}

/** Whether the size or the duration at a path has a minus sign. */
export function isNegative(root: unknown, path: string): boolean {
  return pickText(root, path).startsWith("-");
}

/** Why a text is not an amount of CPU such as `1500m`, or `undefined`. */
export function millicoresProblem(cpu: string): string | undefined {
  const amount = Number(cpu.slice(0, -1));
  const problem = firstProblem(
    [!cpu.endsWith("m"), "must be expressed in millicores, e.g. 1500m"],
    [!/^\d+m$/.test(cpu) || amount >= 2 ** 64, "is not a valid millicore quantity"],
    [amount === 0, "must be greater than zero"],
  );
  return problem && `${quote(cpu)} ${problem}`;
}

/** Why a text cannot name a virtual machine or one of its parts, or `undefined`. */
export function hypervisorNameProblem(name: string): string | undefined {
  return firstProblem(
    [name === "", "name is required"],
    [name.length > 63, `name ${quote(name)} must be 63 characters or fewer`],
    [
      /[^A-Za-z0-9-]/.test(name),
      `name ${quote(name)}: name can only contain ASCII letters, digits and hyphens`,
    ],
  );
}

/** Why a text cannot name a storage pool, or `undefined`. */
export function poolNameProblem(name: string): string | undefined {
  return firstProblem(
    [name === "", "storage pool name is required"],
    [name.length > 63, `storage pool name ${quote(name)} must be 63 characters or fewer`],
    [
      !/^[a-zA-Z0-9][\w-]*$/.test(name),
      `storage pool name ${quote(name)}: name can only contain ASCII letters, digits, hyphens ` +
      "and underscores, and must start with a letter or digit",
    ],
  );
}

/** Why the kernel refuses a name for a link, or `undefined`. */
export function linkNameProblem(name: string): string | undefined {
  return firstProblem(
    [name === "", "must be specified"],
    [byteLength(name) > 15, "must not exceed 15 bytes"],
    [name === "." || name === "..", `must not be ${quote(name)}`],
    [/[/:]/.test(name), "must not contain '/' or ':'"],
    [/[\p{C}\p{Z}]/u.test(name), "must not contain whitespace or non-printable characters"],
  );
}
