// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the external tools and the entry points of the packaging scripts. @module */

import { formatError } from "../../lib/base/errors.ts";

/** Runs a program and returns its standard output. Throws with all its output if it fails. */
export async function runTool(
  program: string,
  args: readonly string[],
  options: Pick<Deno.CommandOptions, "cwd" | "env"> = {},
): Promise<string> {
  let output: Deno.CommandOutput;
  try {
    output = await new Deno.Command(program, { args: [...args], stdin: "null", ...options })
      .output();
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
    throw new Error(`Cannot run "${program}": install it, or add it to the PATH`, { cause });
  }
  const decoder = new TextDecoder();
  if (output.success) return decoder.decode(output.stdout);
  const text = decoder.decode(output.stdout) + decoder.decode(output.stderr);
  throw new Error(`"${program} ${args.join(" ")}" failed:\n${text}`);
}

/** Calls a function with a temporary folder, and then removes the folder. */
export async function withTempDir<T>(use: (folder: string) => Promise<T>): Promise<T> {
  const folder = await Deno.makeTempDir();
  try {
    return await use(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Runs a script's main function. A failure prints its message and exits with code 1. */
export async function runScript(main: () => Promise<void>): Promise<void> {
  try {
    await main();
  } catch (error) {
    console.error(formatError(error));
    Deno.exit(1);
  }
}
