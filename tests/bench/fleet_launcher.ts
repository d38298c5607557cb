// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the server on a core of its own, from the current executable or an earlier one. @module */

import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { shellWord } from "../../lib/base/shell.ts";

/** The executable of an earlier release, which is measured with the same machines. */
export const BASELINE: string | undefined = Deno.env.get("BATUTA_BENCH_BASELINE") || undefined;

export type Release = "baseline" | "current";

export interface Launcher {
  /** The program to start as the server. */
  readonly path: string;
  /** Selects the executable of the next start. Without a baseline, it is always the current one. */
  select(release: Release): Promise<void>;
  /** The longest pause of garbage collection since the last call, in ms. Needs a `gcLog`. */
  takeLongestGcMs(): Promise<number>;
}

function allowedCores(): number[] {
  const list = execFileSync("taskset", ["-cp", `${Deno.pid}`]).toString().split(":").at(-1) ?? "";
  return list.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, at) => first + at);
  });
}

/** Reserves a core for the server, and moves this process and its future children to the others. */
export function createLauncher(program: string, gcLog?: string): Launcher {
  const [core, ...others] = allowedCores();
  if (others.length > 0) execFileSync("taskset", ["-acp", others.join(), `${Deno.pid}`]);
  const path = `${program}.sh`;
  return {
    path,
    takeLongestGcMs: async () => {
      if (gcLog === undefined) throw new TypeError("The launcher traces no garbage collection");
      const pauses = [...(await Deno.readTextFile(gcLog)).matchAll(/ MB, ([\d.]+) \/ [\d.]+ ms/g)];
      await Deno.truncate(gcLog);
      return pauses.reduce((mostMs, [, ms]) => Math.max(mostMs, Number(ms)), 0) || NaN;
    },
    select: (release) => {
      const executable = resolve(release === "baseline" ? BASELINE ?? program : program);
      const tracing = gcLog === undefined
        ? ""
        : `export DENO_V8_FLAGS="\${DENO_V8_FLAGS:+$DENO_V8_FLAGS,}--trace-gc"\nexec >>${
          shellWord(gcLog)
        }\n`;
      const script = `#!/bin/sh\n${tracing}exec taskset -c ${core} ${shellWord(executable)} "$@"\n`;
      return Deno.writeTextFile(path, script, { mode: 0o755 });
    },
  };
}
