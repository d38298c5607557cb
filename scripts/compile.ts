// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the single executable `dist/batuta`.
 *
 * `deno compile` needs the `denort` binary, which it downloads or takes from DENORT_BIN. Where
 * neither is available, `pack.ts` builds an equivalent file from the running `deno`. Both embed the
 * permission flags. The result is started once as a smoke test.
 *
 * Usage: `compile.ts [--out FILE] [--way compile|pack] [--main MODULE]`
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { formatError } from "../base/errors.ts";
import { PACKED_WORKERS } from "../base/worker.ts";
import { writeProgram } from "../base/write_program.ts";
import { COMPILED_UI, PACKED_UI } from "../server/ui/files.ts";
import { buildUi, compress } from "./build_ui.ts";
import { AGENT_MAIN, bundle, type Outcome, runDeno } from "./bundle.ts";
import { bundleCtl } from "./bundle_ctl.ts";
import { PERMISSIONS, UNSTABLE } from "../cli/runtime_flags.js";
import { packExecutable } from "./pack.ts";
import { ROOT } from "./tree.ts";

/** How an executable was made. */
export type BuildMethod = "DENORT_BIN" | "deno compile" | "packer";

/** The timeout of `deno compile`, which hangs if its download host does not answer. */
const COMPILE_TIMEOUT_MS = 120_000;

export interface CompileOptions {
  /** The entry module. */
  readonly main: string;
  /** The file to write. */
  readonly out: string;
  /** Uses only this method; by default the packer is the fallback for `deno compile`. */
  readonly way?: "compile" | "pack";
  readonly permissions?: readonly string[];
  /** Receives progress messages. */
  readonly report?: (line: string) => void;
}

function isBatuta(main: string): boolean {
  return resolve(ROOT, main) === join(ROOT, "main.ts");
}

async function runCompiler(
  { main, out, permissions = PERMISSIONS }: CompileOptions,
  ui: string,
): Promise<Outcome> {
  const args = ["compile", "--no-check", ...permissions, ...UNSTABLE, "--output", out];
  if (ui !== "") {
    const file = join(ROOT, COMPILED_UI);
    await Deno.mkdir(dirname(file), { recursive: true });
    await Deno.writeTextFile(file, ui);
    args.push("--include", file);
  }
  return await runDeno([...args, main], { signal: AbortSignal.timeout(COMPILE_TIMEOUT_MS) });
}

/** The server's workers. Each gets its own small bundle, so it does not parse the whole program. */
const WORKERS = {
  tunnel: "link/tunnel_worker.ts",
  sqlite: "cosi/store/sqlite/worker.ts",
};

/** The contents of a packed executable that are the same on every architecture. */
export interface Bundled {
  readonly program: Uint8Array;
  readonly agent: Uint8Array | undefined;
  readonly ctl: Uint8Array | undefined;
  readonly ui: string;
}

async function encodeUi(main: string): Promise<string> {
  return isBatuta(main) ? JSON.stringify(compress(await buildUi())) : "";
}

/** Bundles a program with its workers. Builds the web UI, unless `builtUi` is given. */
export async function bundleProgram(main: string, builtUi?: string): Promise<Bundled> {
  const ui = builtUi ?? await encodeUi(main);
  const workers: Record<string, string> = {};
  if (isBatuta(main)) {
    for (const [name, module] of Object.entries(WORKERS)) {
      // The bundler passes the module's URL to `createRequire`, which accepts only file URLs.
      workers[name] = (await bundle(module)).replaceAll("import.meta.url", '"file:///worker.js"');
    }
  }
  const head = `globalThis.${PACKED_UI}=${ui.length};` +
    `globalThis.${PACKED_WORKERS}=${JSON.stringify(workers)};`;
  const encoder = new TextEncoder();
  const program = encoder.encode(head + await bundle(main));
  if (!isBatuta(main)) return { program, agent: undefined, ctl: undefined, ui };
  const agent = encoder.encode(await bundle(AGENT_MAIN));
  return { program, agent, ctl: encoder.encode(await bundleCtl()), ui };
}

/** Writes the executable for the architecture of `runtime`, a `deno` executable. */
export function writePacked(
  out: string,
  { ui, ...programs }: Bundled,
  runtime: Uint8Array,
  permissions = PERMISSIONS,
): void {
  const file = packExecutable({ runtime, ...programs, flags: [...permissions, ...UNSTABLE] });
  // The web UI is stored outside the bundle, so it uses no memory until a browser requests it.
  writeProgram(out, file, ui);
}

/** The root cause of a failed run, which the runtime prints as its last line. */
function reasonOf(output: string): string {
  return output.split("\n").at(-1)?.replace(/^\s*\d+: /, "") || "no reason given";
}

/**
 * Makes the executable.
 *
 * @returns the way in which it was made
 */
export async function compile(options: CompileOptions): Promise<BuildMethod> {
  const { out, way, report = () => {} } = options;
  await Deno.mkdir(dirname(out), { recursive: true });
  const ui = await encodeUi(options.main);
  if (way !== "pack") {
    const { ok, output } = await runCompiler(options, ui);
    if (ok) return Deno.env.has("DENORT_BIN") ? "DENORT_BIN" : "deno compile";
    if (way === "compile") throw new Error(`Cannot compile:\n${output}`);
    report(`deno compile is not possible here (${reasonOf(output)})`);
  }
  const bundled = await bundleProgram(options.main, ui);
  writePacked(out, bundled, await Deno.readFile(Deno.execPath()), options.permissions);
  return "packer";
}

/** Starts the executable once, with nothing in its environment, and returns what it printed. */
export async function probe(file: string, args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(file, {
    args: [...args],
    clearEnv: true,
    stdin: "null",
  }).output();
  const decoder = new TextDecoder();
  if (code !== 0) {
    throw new Error(`Cannot start "${file}": exit code ${code}: ${decoder.decode(stderr).trim()}`);
  }
  return decoder.decode(stdout).trim();
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    args: Deno.args,
    options: { out: { type: "string" }, way: { type: "string" }, main: { type: "string" } },
  });
  const { way } = values;
  if (way !== undefined && way !== "compile" && way !== "pack") {
    throw new Error(`--way must be "compile" or "pack": got "${way}"`);
  }
  const out = values.out ?? join(ROOT, "dist/batuta");
  const used = await compile({
    main: values.main ?? join(ROOT, "main.ts"),
    out,
    ...(way === undefined ? {} : { way }),
    report: (line) => console.log(line),
  });
  // If DENORT_BIN points at `deno` by mistake, only running the result reveals it.
  const version = await probe(out, ["version"]);
  const { size } = await Deno.stat(out);
  console.log(`${out}: ${(size / 1e6).toFixed(1)} MB, made by ${used}, says "${version}"`);
}

if (import.meta.main) {
  try {
    await main();
  } catch (error) {
    console.error(formatError(error));
    Deno.exit(1);
  }
}
