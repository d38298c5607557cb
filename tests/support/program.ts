// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The program under test. CI builds the executable once and names it in `BATUTA_TEST_PROGRAM`,
 * because it starts several times faster than the sources.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { shellWord } from "../../lib/base/shell.ts";
import { PERMISSIONS } from "../../cli/runtime_flags.js";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));

/** The executable that CI has built, if any. */
export const TEST_PROGRAM: string | undefined = Deno.env.get("BATUTA_TEST_PROGRAM") || undefined;

/** A program with its first arguments. */
export type Program = readonly [string, ...string[]];

function fromSources(): Program {
  return [Deno.execPath(), "run", "--quiet", `--config=${CONFIG}`, ...PERMISSIONS, MAIN];
}

/** The command that runs `batuta`. */
export const BATUTA: Program = TEST_PROGRAM === undefined ? fromSources() : [TEST_PROGRAM];

/** The same command for a shell script. */
export const BATUTA_IN_SHELL: string = BATUTA.map(shellWord).join(" ");

/** Like `new Deno.Command`, for `batuta`. */
export function batutaCommand({ args = [], ...options }: Deno.CommandOptions): Deno.Command {
  return new Deno.Command(BATUTA[0], { ...options, args: [...BATUTA.slice(1), ...args] });
}

/** Writes the executable to `out`, and builds it unless CI has. */
export async function writeExecutable(out: string): Promise<void> {
  if (TEST_PROGRAM !== undefined) return await Deno.copyFile(TEST_PROGRAM, out);
  const { compile } = await import("../../scripts/compile.ts");
  await compile({ main: MAIN, out, way: "pack" });
}
