// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets the program start itself as a child process. @module */

import { fileURLToPath } from "node:url";
import { PERMISSIONS } from "./runtime_flags.js";

/** Returns the runtime arguments that precede the subcommand. An executable needs none. */
export function ownArguments(): string[] {
  if (Deno.build.standalone || !import.meta.url.endsWith("/own_arguments.ts")) return [];
  const root = fileURLToPath(new URL("../", import.meta.url));
  return ["run", "--quiet", `--config=${root}deno.json`, ...PERMISSIONS, `${root}main.ts`];
}
