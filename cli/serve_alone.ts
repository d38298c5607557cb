// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The program that knows `serve` and nothing else, which a packed executable runs for a server: the
 * runtime keeps the text of its program in memory, twice.
 *
 * @module
 */

import { runSubcommand } from "./run.ts";

if (import.meta.main) {
  const serve = async () => (await import("./serve.ts")).serveCommand();
  await runSubcommand({ serve }, Deno.args);
}
