// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the steps that fill a directory with the files and links that a task carries. @module */

import { dirname, join } from "node:path";
import { parseStream } from "../../destiny/modules/file_streams.ts";
import type { Attributes } from "./disk.ts";
import { failure } from "./failure.ts";
import {
  attributeSteps,
  FILE_MODE,
  fileSteps,
  findFile,
  linkSteps,
  newDirectoryStep,
  parseMode,
} from "./file_steps.ts";
import type { Host } from "./host.ts";
import type { Params, Step } from "./plan.ts";

type Tree = Params<"core.directory.present">;

/** Returns the directories that contain these relative paths, parents first. */
function listParents(names: readonly string[]): Set<string> {
  const parents = new Set<string>();
  for (const name of names) {
    for (let above = dirname(name); above !== "."; above = dirname(above)) parents.add(above);
  }
  return new Set([...parents].sort());
}

/** Lists the paths in a directory that the tree lacks. A directory stands for its content. */
export function listStrays(
  host: Host,
  { path, files, streams, links }: Tree,
): string[] {
  const names = Object.keys({ ...files, ...streams, ...links });
  const parents = listParents(names);
  const known = new Set([...names, ...parents]);
  return [".", ...parents]
    .filter((parent) => host.files.find(join(path, parent))?.kind === "directory")
    .flatMap((parent) =>
      host.files.list(join(path, parent)).sort().map((name) => join(parent, name))
    )
    .filter((name) => !known.has(name)).map((name) => join(path, name));
}

/** Returns the mode of a file in the tree. An executable can be run by everyone who can read it. */
function modeOf(base: number, isExecutable: boolean): number {
  return isExecutable ? base | (base & 0o444) >> 2 : base;
}

/** Returns the steps for the content of the directory. `wanted.mode` is that of directories. */
export async function treeSteps(host: Host, tree: Tree, wanted: Attributes): Promise<Step[]> {
  const { path, streams = {}, links = {}, file_mode } = tree;
  const files = { ...tree.files, ...streams };
  const names = [...Object.keys(files), ...Object.keys(links)];
  const parents = listParents(names);
  const twice = names.find((name) =>
    parents.has(name) || Object.hasOwn(files, name) && Object.hasOwn(links, name)
  );
  if (twice !== undefined) {
    throw failure("invalid_params", `Cannot fill "${path}": the task has "${twice}" twice`);
  }
  const steps = [...parents].flatMap((name) => {
    const place = join(path, name);
    const now = host.files.findKind(place, "directory");
    return now ? attributeSteps(host, place, now, wanted) : [newDirectoryStep(host, place, wanted)];
  });
  const executables = new Set(tree.executables);
  const base = file_mode === undefined ? FILE_MODE : parseMode(file_mode);
  for (const name of Object.keys(files).sort()) {
    host.signal.throwIfAborted();
    const usual = modeOf(base, executables.has(name));
    const secretMode = findFile(host, join(path, name)) ? undefined : usual & 0o700;
    const mode = host.hasSecret && file_mode === undefined ? secretMode : usual;
    const options = { origin: { kind: "task" }, advice: "set owner, group or file_mode" } as const;
    const text = files[name] ?? "";
    const content = Object.hasOwn(streams, name) ? parseStream(text) : Uint8Array.fromBase64(text);
    steps.push(
      ...await fileSteps(host, join(path, name), content, { ...wanted, mode }, options),
    );
  }
  for (const [name, target] of Object.entries(links)) {
    steps.push(...linkSteps(host, join(path, name), target, wanted));
  }
  return steps;
}
