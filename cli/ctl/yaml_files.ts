// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the YAML files of a directory tree. @module */

import { join } from "node:path";

/** In the order of their names, without hidden files and directories. */
export function* yamlFilesBelow(directory: string): Generator<string> {
  const entries = [...Deno.readDirSync(directory)].sort((a, b) => a.name < b.name ? -1 : 1);
  for (const { name, isDirectory } of entries) {
    if (name.startsWith(".")) continue;
    if (isDirectory) yield* yamlFilesBelow(join(directory, name));
    else if (/\.ya?ml$/i.test(name)) yield join(directory, name);
  }
}
