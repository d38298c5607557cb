// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The entry point of `ctl` in a packed executable. Its bundle has no server code, so it starts
 * faster than the whole program.
 *
 * @module
 */

import type { Command } from "commander";
import { runSubcommand } from "../run.ts";

// `batutactl` implies the first word. Asking for the program's name would load `node:process`.
const args = Deno.args[0] === "ctl" ? Deno.args : ["ctl", ...Deno.args];

// The two Commander packages declare different types for the same class. The bundle's format has no
// top-level `await`; a rejection still ends the process with code 1.
void runSubcommand(
  { ctl: async (next) => (await import("./command.ts")).ctlCommand(next) as unknown as Command },
  args,
);
