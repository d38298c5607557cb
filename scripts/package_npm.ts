// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the npm package with the built web interface.
 *
 * Usage: `package_npm.ts [--out FOLDER]`; the default folder is `dist`. This cannot be a `prepack`
 * script: with one, npm 11 leaves a broken link after a global installation from Git.
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { PACKAGED_UI } from "../server/ui/builder.ts";
import { buildUi, compress } from "./build_ui.ts";
import { runTool } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** Writes the package into a folder, and returns its path. */
export async function packageNpm(out: string): Promise<string> {
  const built = join(ROOT, PACKAGED_UI);
  for (const folder of [out, dirname(built)]) await Deno.mkdir(folder, { recursive: true });
  await Deno.writeTextFile(built, JSON.stringify(compress(await buildUi())));
  try {
    const args = ["pack", "--silent", "--pack-destination", resolve(out)];
    return join(out, (await runTool("npm", args, { cwd: ROOT })).trim());
  } finally {
    // A later `npm pack` would ship it with newer sources.
    await Deno.remove(built);
  }
}

if (import.meta.main) {
  const { values } = parseArgs({ args: Deno.args, options: { out: { type: "string" } } });
  console.log(await packageNpm(values.out ?? join(ROOT, "dist")));
}
