// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bundleForBrowser } from "./build_ui.ts";

Deno.test("a browser bundle that imports a Node.js module is refused", async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), "batuta-"));
  const entry = join(folder.path, "main.ts");
  await Deno.writeTextFile(entry, 'export { isDeepStrictEqual } from "node:util";');
  await rejects(bundleForBrowser(entry, []), /main\.js imports "node:util", which browsers lack/);
});
