// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects the files of a work tree that the sync of a git source could read. @module */

import { join, posix } from "node:path";
import { CodedError } from "../../../lib/base/errors.ts";
import { classifyFile, isYaml } from "../../../resources/templates/folder.ts";
import { parseTemplate } from "../../../resources/templates/parse.ts";
import { readBytes } from "../../input_file.ts";
import { HOST, isBelow } from "../../platform.ts";
import { usageError } from "../../usage.ts";
import { findRepository, openFolder } from "../folder.ts";

/** A request may have 32 MiB. */
const MAX_MIB = 24;

function listNamedFiles(path: string, text: string): string[] {
  return parseTemplate(path, text).documents.flatMap((document) => {
    const { manifests = [], healthchecks = [] } = document.kind === "Cluster"
      ? document.kubernetes ?? {}
      : {};
    return [...document.patches ?? [], ...manifests, ...healthchecks];
  }).flatMap(({ file }) => file ? posix.join(posix.dirname(path), file) : []);
}

/** The server reports a file that is missing, or that a link takes out of the repository. */
function readInside(root: string, path: string): Uint8Array | undefined {
  if (path.split("/").some((name) => name === ".." || name === ".git")) return undefined;
  try {
    const real = Deno.realPathSync(join(root, path));
    return isBelow(HOST, root, real) && Deno.statSync(real).isFile ? readBytes(real) : undefined;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/**
 * The templates and resources of the repository that has a directory, and the files that they name.
 * Other YAML files may be private, so only their names are sent.
 */
export function readWorkTree(directory: string): { path: string; content: Uint8Array }[] {
  let root: string;
  try {
    root = Deno.realPathSync(findRepository(Deno.realPathSync(directory)) ?? directory);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw usageError(`--dir: "${directory}" does not exist`);
  }
  const [files, named] = [new Map<string, Uint8Array>(), new Set<string>()];
  for (const path of openFolder(root).list("").filter(isYaml)) {
    const content = readInside(root, path);
    if (content === undefined) continue;
    files.set(path, content);
    try {
      const { kind, text } = classifyFile(content, path);
      if (kind === "other") files.set(path, new Uint8Array());
      for (const file of kind === "template" ? listNamedFiles(path, text) : []) named.add(file);
    } catch (error) {
      // The server decides whether the source reads this file.
      if (!(error instanceof CodedError)) throw error;
    }
  }
  for (const path of named) {
    const content = readInside(root, path);
    if (content !== undefined) files.set(path, content);
  }
  if (files.size === 0) throw usageError(`--dir: ${root} has no YAML files`);
  if (files.values().reduce((sum, { length }) => sum + length, 0) > MAX_MIB << 20) {
    throw usageError(`--dir: ${root} has more than ${MAX_MIB} MiB to send; push it, and use --ref`);
  }
  return [...files].map(([path, content]) => ({ path, content }));
}
