// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Deno's build tools on the project's sources. @module */

import { fileURLToPath } from "node:url";
import { ROOT } from "./tree.ts";

/** The entry module of the agent's own bundle. */
export const AGENT_MAIN = fileURLToPath(new URL("../cli/soul/agent_main.ts", import.meta.url));

export interface Outcome {
  readonly ok: boolean;
  readonly output: string;
}

export async function runDeno(
  args: readonly string[],
  options: { readonly signal?: AbortSignal; readonly cwd?: string } = {},
): Promise<Outcome> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args],
    cwd: ROOT,
    env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", RUST_BACKTRACE: "0" },
    stdin: "null",
    ...options,
  }).output();
  const decoder = new TextDecoder();
  return { ok: success, output: `${decoder.decode(stderr)}${decoder.decode(stdout)}`.trim() };
}

/** Native addons that `ssh2` tries to load. They are never built, and it works without them. */
export const OPTIONAL_ADDONS = ["cpu-features", "*.node"];

/** The minified stand-in for `require`, which throws in a module. */
const REQUIRE_SHIM =
  /var ([\w$]+)=\([\w$]+=>typeof require<"u"\?require:.{100,400}?is not supported'\)\}\);/;

/**
 * Gives CommonJS packages a working `require`. The bundler does this itself, except when the
 * minifier happens to choose a name with `$` for the stand-in.
 */
export function withRequire(code: string): string {
  if (code.includes("__deno_internal_createRequire")) return code;
  return code.replace(
    REQUIRE_SHIM,
    (_shim, name) =>
      `import{createRequire as __createRequire}from"node:module";var ${name}=__createRequire(import.meta.url);`,
  );
}

/**
 * One other character makes each thread store the whole source as UTF-16. The bundler escapes
 * strings, but not regular expressions or tagged templates.
 */
export function requireAscii(code: string): void {
  const at = code.search(/\P{ASCII}/u);
  if (at < 0) return;
  const near = code.slice(Math.max(0, at - 40), at + 40);
  throw new Error(`The bundle is not ASCII: write "${code[at]}" as a \\u escape in: ${near}`);
}

/** Returns a module and its imports as one minified module. `flags` are for `deno bundle`. */
export async function bundle(module: string, flags: readonly string[] = []): Promise<string> {
  const file = await Deno.makeTempFile({ suffix: ".js" });
  try {
    const { ok, output } = await runDeno([
      "bundle",
      "--quiet",
      "--minify",
      ...OPTIONAL_ADDONS.flatMap((name) => ["--external", name]),
      ...flags,
      "--output",
      file,
      module,
    ]);
    if (!ok) throw new Error(`Cannot bundle "${module}":\n${output}`);
    return withRequire(await Deno.readTextFile(file));
  } finally {
    await Deno.remove(file);
  }
}
