// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the input files of a test or a benchmark. @module */

import { dirname, join } from "node:path";

/** Writes files under a folder, from a map of relative paths to contents. */
export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, name)), { recursive: true });
    Deno.writeTextFileSync(join(folder, name), text);
  }
}
