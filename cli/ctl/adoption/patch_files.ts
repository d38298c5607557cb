// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the owner's patch files that `--patch [NODES=]PATH` names. @module */

import { readdirSync, statSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { isSops } from "../../../lib/lang/sops/detect.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import type { GivenPatch, PatchScope } from "../../../talos/config/adoption/given_patches.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { checkUserPatch } from "../../../talos/config/patch/forbidden.ts";
import { rejectPlaceholders } from "../../../talos/config/placeholders.ts";
import { readText } from "../../input_file.ts";
import type { ReadNode } from "./nodes.ts";

/** The patches in their order, and a line for each file of a directory that is left out. */
export interface PatchFiles {
  readonly given: GivenPatch[];
  readonly skipped: string[];
}

type Node = Pick<ReadNode, "id" | "name" | "address" | "talosVersion">;

function scopeOf(word: string, nodes: readonly Node[]): PatchScope {
  const wanted = word.trim().toLowerCase();
  if (wanted === "all") return {};
  if (/^control-?planes?$/.test(wanted)) return { machineType: "controlplane" };
  if (/^workers?$/.test(wanted)) return { machineType: "worker" };
  const node = nodes.find(({ id, name, address }) =>
    [id, name.toLowerCase(), address].includes(wanted)
  );
  if (node !== undefined) return { machineId: node.id };
  throw new CodedError(
    "invalidArgument",
    `Cannot use --patch for "${word}": write all, controlplane, worker or a node (${
      listedNames(nodes.map(({ name }) => name))
    })`,
  );
}

function whyNotKept(
  path: string,
  text: string,
  talosVersion: string | undefined,
): string | undefined {
  if (path.endsWith(".tpl")) return "it is a Go template";
  if (isSops(text)) return "it is encrypted with SOPS";
  try {
    checkUserPatch(text, talosVersion);
    rejectPlaceholders(text);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return formatError(error);
  }
  if (installerOf(parseDocuments(text)) === "") return undefined;
  return "it sets machine.install.image, which would keep new machines at that Talos version";
}

/** The YAML files of a directory by name; `undefined` if the path is no directory. */
function listDirectory(path: string): string[] | undefined {
  if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) return undefined;
  const names = readdirSync(path).filter((name) => /\.ya?ml(?:\.tpl)?$/i.test(name)).sort();
  if (names.length > 0) return names.map((name) => join(path, name));
  throw new CodedError(
    "invalidArgument",
    `Cannot use --patch "${path}": the directory has no YAML file`,
  );
}

/** Reads the files. A patch's name begins with its position, because the server sorts by ID. */
export function readPatchFiles(values: readonly string[], nodes: readonly Node[]): PatchFiles {
  const files: PatchFiles = { given: [], skipped: [] };
  const seen = new Set<string>();
  for (const value of values) {
    const [, word = "all", source = ""] = /^(?:([^=/]+)=)?@?(.*)$/s.exec(value) ?? [];
    const [scope, listed] = [scopeOf(word, nodes), listDirectory(source)];
    for (const path of listed ?? [source]) {
      const key = JSON.stringify([scope, resolve(path)]);
      if (seen.has(key)) continue;
      seen.add(key);
      const text = readText(path);
      const problem = whyNotKept(path, text, nodes[0]?.talosVersion);
      if (problem === undefined) {
        const position = String(files.given.length + 1).padStart(3, "0");
        files.given.push({
          ...scope,
          text,
          name: `${position}-${basename(path).replace(/[^\w.-]+/g, "-")}`,
        });
      } else if (listed !== undefined) files.skipped.push(`${path}: ${problem}`);
      else {
        throw new CodedError(
          "invalidArgument",
          `Cannot keep patch "${path}": ${problem}\ncorrect the file, or leave it out to have its settings derived`,
        );
      }
    }
  }
  return files;
}
