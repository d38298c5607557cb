// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes each task of an example fail once, as a user would meet it. @module */

import { match, ok } from "node:assert/strict";
import { join } from "node:path";
import { isMap, parseDocument, visit } from "yaml";
import { ROOT } from "../../scripts/tree.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { readFolder } from "../keeper/agents.ts";
import { writeFiles } from "../support/write_files.ts";

/** Returns a task file in which one task fails without an effect. */
function withFailure(text: string, name: string): string {
  const document = parseDocument(text);
  visit(document, (_, node) => {
    if (!isMap(node) || !node.has("module") || node.get("name") !== name) return;
    // A plug-in whose executable is missing may have any result, so the other tasks stay valid.
    node.set("module", "broken.task.run");
    node.set("params", {});
    node.delete("retry");
  });
  return String(document);
}

/** Lists the names of the module tasks in some files of an example. */
export function tasksIn(example: string, ...files: string[]): string[] {
  return files.flatMap((file) =>
    Deno.readTextFileSync(join(ROOT, "docs/examples", example, file))
      .match(/(?<=- name: ).*(?=\n +module:)/g) ?? []
  );
}

/**
 * Runs an example once for each of the tasks, which must be in execution order. Each run must get as
 * far as its task, although earlier runs have made the changes that trigger it.
 */
export async function failEachTask(
  example: string,
  tasks: readonly string[],
  apply: (folder: string) => Promise<string>,
): Promise<void> {
  using folder = openFolder();
  const files = Object.entries(readFolder(join(ROOT, "docs/examples", example)));
  const plugin = `plugins: [{name: broken.task, path: /nonexistent, sha256: ${"a".repeat(64)}}]\n`;
  ok(tasks.length > 0);
  for (const task of tasks) {
    const edit = (path: string, text: string) =>
      /(?:service|destiny)\.yml$/.test(path)
        ? text + plugin
        : path.endsWith(".yml")
        ? withFailure(text, task)
        : text;
    writeFiles(
      folder.at(example),
      Object.fromEntries(files.map(([path, text]) => [path, edit(path, text)])),
    );
    match(await apply(folder.at(example)), new RegExp(`^failed .* ${RegExp.escape(task)}`, "m"));
  }
}
