// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the machine configurations that a generator has rendered. @module */

import { readdirSync, statSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { compareNames } from "../../../lib/base/words.ts";
import { isSops } from "../../../lib/lang/sops/detect.ts";
import { type ConfigDocument, parseDocuments } from "../../../talos/config/documents.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pick, pickText } from "../../../talos/config/validate/checks.ts";
import { readText } from "../../input_file.ts";
import { decryptIfSops } from "../../sops.ts";
import type { LiveNode } from "../live_cluster.ts";
import { decryptedValuesOf } from "../secrets.ts";

interface ListedFile {
  readonly path: string;
  /** The path below its folder, without the extension. */
  readonly stem: string;
  readonly text: string;
}

/** The whole configuration of a node, or of all nodes of a role. */
export interface RenderedFile extends ListedFile {
  readonly documents: readonly ConfigDocument[];
  readonly role: LiveNode["role"];
}

interface UnreadableFile extends ListedFile {
  /** Begins with the path. */
  readonly problem: string;
}

export interface Rendering {
  readonly files: readonly RenderedFile[];
  /** The files that are empty or no YAML. */
  readonly unreadable: readonly UnreadableFile[];
  /** Other YAML files of the folders, such as patches. */
  readonly skipped: readonly ListedFile[];
  /** A folder was named, so every node should have a file. */
  readonly hasFolder: boolean;
  /** The values that SOPS had encrypted. */
  readonly secrets: readonly string[];
}

const EXTENSION = /\.(?:ya?ml|json)$/i;

function listFolder(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !name.startsWith("."))
    .flatMap((entry) =>
      entry.isDirectory()
        ? listFolder(join(folder, entry.name)).map((name) => join(entry.name, name))
        : EXTENSION.test(entry.name)
        ? [entry.name]
        : []
    ).sort(compareNames);
}

/** Returns `undefined` for anything but a folder. Reading it as a file then names the problem. */
function namesInFolder(path: string): string[] | undefined {
  try {
    if (!statSync(path).isDirectory()) return undefined;
  } catch {
    return undefined;
  }
  try {
    return listFolder(path);
  } catch (cause) {
    throw new CodedError("notFound", `Cannot read folder "${path}"`, { cause });
  }
}

function roleOf(documents: readonly ConfigDocument[]): RenderedFile["role"] | undefined {
  const main = documents.find(({ kind }) => kind === MAIN_KIND)?.value;
  const has = (field: string) => pick(main, `machine.${field}`) !== undefined;
  if (!has("ca") && !(has("type") && has("token"))) return undefined;
  return /^(?:controlplane|init)$/.test(pickText(main, "machine.type")) ? "controlplane" : "worker";
}

function documentsOrProblem(text: string): ConfigDocument[] | string {
  try {
    const documents = parseDocuments(text);
    return documents.length > 0 ? documents : "the file is empty";
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    // A list is a JSON patch.
    const first = text.split("\n").map((line) => line.trim()).find((line) =>
      /^(?!#|---)./.test(line)
    );
    return /^(?:- |\[)/.test(first ?? "") ? [] : formatError(error);
  }
}

/** @throws CodedError if a path does not exist, or has no whole configuration. */
export async function readRendering(option: string, paths: readonly string[]): Promise<Rendering> {
  const files: RenderedFile[] = [];
  const [unreadable, skipped, secrets]: [UnreadableFile[], ListedFile[], string[]] = [[], [], []];
  let hasFolder = false;
  for (const given of paths) {
    const names = namesInFolder(given);
    hasFolder ||= names !== undefined;
    const count = files.length + unreadable.length;
    for (const name of names ?? [basename(given)]) {
      const path = names ? join(given, name) : given;
      const stored = readText(path);
      // The folder may hold encrypted patches and the secrets bundle, for which CI has no key.
      const isOther = names && !(/\bmachine"?:/.test(stored) && /\bcrt"?:/.test(stored)) &&
        isSops(stored);
      const text = isOther ? stored : await decryptIfSops(stored, path);
      const file = { path, stem: name.replace(EXTENSION, ""), text };
      const documents = isOther ? [] : documentsOrProblem(text);
      const role = typeof documents === "string" ? undefined : roleOf(documents);
      if (text !== stored) secrets.push(...decryptedValuesOf(stored, text));
      if (typeof documents === "string") {
        unreadable.push({ ...file, problem: `${path}: ${documents}` });
      } else if (role === undefined) skipped.push(file);
      else files.push({ ...file, documents, role });
    }
    if (files.length + unreadable.length > count) continue;
    throw new CodedError(
      "invalidArgument",
      `${option}: "${given}" has no whole machine configuration, as one with machine.ca; ` +
        "pass what your generator renders, or a patch with --patch",
    );
  }
  const distinct = new Map(files.map((file) => [resolve(file.path), file]));
  return { files: [...distinct.values()], unreadable, skipped, hasFolder, secrets };
}
