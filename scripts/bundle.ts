// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Deno's build tools on the project's sources. @module */

import { builtinModules } from "node:module";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { Script } from "node:vm";
import { BUNDLES } from "../lib/base/bundles.ts";
import { ROOT } from "./tree.ts";

/** The entry module of the agent's own bundle. */
export const AGENT_MAIN = fileURLToPath(new URL("../cli/soul/agent_main.ts", import.meta.url));

const LAUNCHER = fileURLToPath(new URL("../cli/launcher.ts", import.meta.url));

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

/** A minified `import` statement, with its default, namespace and named bindings and its module. */
const IMPORT =
  /\bimport(?: ([\w$]+)[, ])?(?:\*as ([\w$]+) |\{([\w$ ,]*)\})?(?:from| from )?"((?:node:)?[\w/]+)";/g;

/**
 * Turns a minified module that imports only built-in modules into a script for `runBundle`. The
 * script's value is a promise of its end.
 */
export function toScript(module: string): string {
  const modules = new Map<string, number>();
  const bindings: string[] = [];
  const body = module.replace(IMPORT, (statement, main, namespace, named, id: string) => {
    const specifier = id.startsWith("node:") ? id : builtinModules.includes(id) && `node:${id}`;
    if (!specifier) return statement;
    if (!modules.has(specifier)) modules.set(specifier, modules.size);
    const value = `arguments[${modules.get(specifier)}]`;
    if (main) bindings.push(`const ${main}=${value}.default;`);
    if (namespace) bindings.push(`const ${namespace}=${value};`);
    if (named) bindings.push(`const{${named.replaceAll(" as ", ":")}}=${value};`);
    return ";";
  }).replace(/\bimport\.meta\b/g, `${BUNDLES}.meta`);
  const imports = [...modules.keys()].map((specifier) => `import("${specifier}")`);
  // V8 compiles a function in parentheses at once, so the code cache includes it.
  const run = `(async function(){"use strict";${bindings.join("")}${body}\n})`;
  const script = `(async(run)=>run(...await Promise.all([${imports}])))(${run})`;
  // Throws if an `import` or `export` statement is left.
  new Script(script);
  return script;
}

/** Returns each module with its imports as one minified module. `flags` are for `deno bundle`. */
export async function bundle(
  modules: readonly string[],
  flags: readonly string[] = [],
): Promise<string[]> {
  const folder = await Deno.makeTempDir();
  try {
    const { ok, output } = await runDeno([
      ...["bundle", "--quiet", "--minify"],
      ...OPTIONAL_ADDONS.flatMap((name) => ["--external", name]),
      ...[...flags, "--outdir", folder, ...modules],
    ]);
    if (!ok) throw new Error(`Cannot bundle ${modules.join(", ")}:\n${output}`);
    // The bundler keeps the paths below the modules' common folder.
    let base = dirname(modules[0] ?? ROOT);
    while (modules.some((module) => relative(base, module).startsWith(".."))) base = dirname(base);
    return modules.map((module) =>
      withRequire(Deno.readTextFileSync(join(folder, relative(base, module).replace(/ts$/, "js"))))
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** The contents of an executable, which are the same for both methods and every architecture. */
export interface Bundled {
  readonly launcher: string;
  readonly bundles: Readonly<Record<string, string>>;
}

/** Bundles the launcher, and a script for each of the named entry modules. */
export async function bundleWithLauncher(
  entries: Readonly<Record<string, string>>,
): Promise<Bundled> {
  const [launcher = "", ...modules] = await bundle([LAUNCHER, ...Object.values(entries)]);
  const scripts = Object.keys(entries).map((name, at) => [name, toScript(modules[at] ?? "")]);
  return { launcher, bundles: Object.fromEntries(scripts) };
}
