// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lays out the files of a test or a benchmark.
 *
 * @module
 */

import { dirname, join } from "node:path";

/** Writes texts by their paths below a folder. */
export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, name)), { recursive: true });
    Deno.writeTextFileSync(join(folder, name), text);
  }
}
