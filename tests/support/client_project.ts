// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a script that imports `batuta/client`, in a project that has this checkout as a package. @module */

import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "./run_program.ts";

/** The runtimes that the client supports, with their arguments. */
export const RUNTIMES = {
  "Node.js": ["node"],
  Deno: [Deno.execPath(), "run", "--allow-net=127.0.0.1", "--allow-env"],
} as const;

/** Returns the output of the script, and throws if it fails. */
export async function runWithClient(
  [program, ...args]: readonly [string, ...string[]],
  script: string,
  env: Record<string, string>,
): Promise<string> {
  const cwd = await Deno.makeTempDir();
  try {
    const installed = join(cwd, "node_modules/batuta");
    await Deno.mkdir(installed, { recursive: true });
    await runProgram("cp", ["-r", join(ROOT, "package.json"), join(ROOT, "client"), installed]);
    const project = { type: "module", dependencies: { batuta: "*" } };
    await Deno.writeTextFile(join(cwd, "package.json"), JSON.stringify(project));
    await Deno.writeTextFile(join(cwd, "script.js"), script);
    return await runProgram(program, [...args, "script.js"], { cwd, env });
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}
