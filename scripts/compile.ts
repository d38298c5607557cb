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
import { AGENT_MAIN, bundle, type Outcome, requireAscii, runDeno } from "./bundle.ts";
import { bundleCtl } from "./bundle_ctl.ts";
import { PERMISSIONS, UNSTABLE } from "../cli/runtime_flags.js";
import { packExecutable } from "./pack.ts";
import { type Architecture, NATIVE, readRuntime, targetOf } from "./release/platforms.ts";
import { withTempDir } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** How an executable was made. */
export type BuildMethod = "DENORT_BIN" | "deno compile" | "packer";

/** The timeout of `deno compile`, which hangs if its download host does not answer. */
const COMPILE_TIMEOUT_MS = 120_000;

export interface CompileOptions extends WriteOptions {
  /** The entry module. */
  readonly main: string;
}

export interface WriteOptions {
  /** The file to write. */
  readonly out: string;
  /** By default, that of this machine. */
  readonly architecture?: Architecture;
  /** Uses only this method; by default the packer is the fallback for `deno compile`. */
  readonly way?: "compile" | "pack" | undefined;
  readonly permissions?: readonly string[];
  /** Receives progress messages. */
  readonly report?: (line: string) => void;
}

function isBatuta(main: string): boolean {
  return resolve(ROOT, main) === join(ROOT, "main.ts");
}

/** Each of these workers gets its own small bundle, so it does not parse the whole program. */
const WORKERS = {
  tunnel: "server/proxy/tunnel_worker.ts",
  programs: "soulstack/keeper/programs/worker.ts",
  sqlite: "cosi/store/sqlite/worker.ts",
};

/** The contents of an executable, which are the same for both methods and every architecture. */
export interface Bundled {
  readonly program: string;
  readonly agent: string | undefined;
  readonly ctl: string | undefined;
  readonly ui: string;
}

/** Bundles a program with its workers, and builds the web UI. */
export async function bundleProgram(main: string): Promise<Bundled> {
  const workers: Record<string, string> = {};
  for (const [name, module] of isBatuta(main) ? Object.entries(WORKERS) : []) {
    // The bundler passes the module's URL to `createRequire`, which accepts only file URLs.
    workers[name] = (await bundle(module)).replaceAll("import.meta.url", '"file:///worker.js"');
  }
  const program = `globalThis.${PACKED_WORKERS}=${JSON.stringify(workers)};${await bundle(main)}`;
  if (!isBatuta(main)) return { program, agent: undefined, ctl: undefined, ui: "" };
  requireAscii(program);
  const ui = JSON.stringify(compress(await buildUi()));
  return { program, agent: await bundle(AGENT_MAIN), ctl: await bundleCtl(), ui };
}

/** Selects the smallest bundle for the command line, as the packer's stub does. */
const ENTRY = `const [first, second, third] = Deno.args;
if (first === "ctl") await import("./ctl.js");
else if (first === "soul" && second === "apply" && third === undefined) await import("./agent.js");
else await import("./program.js");
`;

/** Writes the input of `deno compile` into a folder. Its entry point is `main.js`. */
export function writeCompilerInput(folder: string, { program, agent, ctl, ui }: Bundled): void {
  const files = {
    "main.js": ENTRY,
    // The entry point imports the program, which must still take itself for the main module.
    "program.js": program.replaceAll("import.meta.main", "true"),
    "agent.js": agent ?? 'import "./program.js";',
    "ctl.js": ctl ?? 'import "./program.js";',
    [COMPILED_UI]: ui,
  };
  for (const [name, text] of Object.entries(files)) {
    Deno.writeTextFileSync(join(folder, name), text);
  }
}

/** @param target By default, this machine. */
function runCompiler(
  bundled: Bundled,
  { out, permissions = PERMISSIONS }: WriteOptions,
  target?: string,
): Promise<Outcome> {
  if (target !== undefined && Deno.env.has("DENORT_BIN")) {
    return Promise.resolve({ ok: false, output: "DENORT_BIN is for this machine's platform" });
  }
  return withTempDir((cwd) => {
    writeCompilerInput(cwd, bundled);
    return runDeno([
      ...["compile", "--no-check", "--no-config", "--no-lock", ...permissions, ...UNSTABLE],
      ...target === undefined ? [] : [`--target=${target}`],
      ...[`--include=${COMPILED_UI}`, `--output=${resolve(out)}`, "main.js"],
    ], { cwd, signal: AbortSignal.timeout(COMPILE_TIMEOUT_MS) });
  });
}

/**
 * Writes an executable for macOS or Windows, without the web UI and the agent. Only `deno compile`
 * can make one, so unless `way` requires that method, a failure is only reported.
 */
export async function writeClient(
  bundled: Bundled,
  target: string,
  options: WriteOptions,
): Promise<void> {
  const { out, way, report = () => {} } = options;
  if (way === "pack") return report(`${out}: left out, because the packer is for Linux`);
  const { ok, output } = await runCompiler(
    { ...bundled, agent: undefined, ui: "" },
    options,
    target,
  );
  if (!ok && way === "compile") throw new Error(`Cannot compile for ${target}:\n${output}`);
  report(`${out}: ${ok ? "made by deno compile" : `left out (${reasonOf(output)})`}`);
}

async function runPacker(
  { program, agent, ctl, ui }: Bundled,
  { out, architecture = NATIVE, permissions = PERMISSIONS }: WriteOptions,
): Promise<void> {
  const encoder = new TextEncoder();
  const file = packExecutable({
    runtime: await readRuntime(architecture),
    program: encoder.encode(`globalThis.${PACKED_UI}=${ui.length};${program}`),
    agent: agent === undefined ? undefined : encoder.encode(agent),
    ctl: ctl === undefined ? undefined : encoder.encode(ctl),
    flags: [...permissions, ...UNSTABLE],
  });
  // The web UI is stored outside the bundle, so it uses no memory until a browser requests it.
  writeProgram(out, file, ui);
}

/** The root cause of a failed run, which the runtime prints as its last line. */
function reasonOf(output: string): string {
  return output.split("\n").at(-1)?.replace(/^\s*\d+: /, "") || "no reason given";
}

/** Writes the executable of a bundled program, and returns the method that made it. */
export async function writeBundled(bundled: Bundled, options: WriteOptions): Promise<BuildMethod> {
  const { out, way, architecture = NATIVE, report = () => {} } = options;
  await Deno.mkdir(dirname(out), { recursive: true });
  if (way !== "pack") {
    const target = architecture === NATIVE ? undefined : targetOf(architecture);
    const { ok, output } = await runCompiler(bundled, options, target);
    if (ok) return Deno.env.has("DENORT_BIN") ? "DENORT_BIN" : "deno compile";
    if (way === "compile" || Deno.build.os !== "linux") {
      throw new Error(`Cannot compile:\n${output}`);
    }
    report(`deno compile is not possible here (${reasonOf(output)})`);
  }
  await runPacker(bundled, options);
  return "packer";
}

/** Bundles a program and writes its executable. Returns the method that made it. */
export async function compile(options: CompileOptions): Promise<BuildMethod> {
  return await writeBundled(await bundleProgram(options.main), options);
}

/** Reads the option `--way`. */
export function parseWay(way: string | undefined): WriteOptions["way"] {
  if (way === undefined || way === "compile" || way === "pack") return way;
  throw new Error(`--way must be "compile" or "pack": got "${way}"`);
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
  const out = values.out ?? join(ROOT, `dist/batuta${Deno.build.os === "windows" ? ".exe" : ""}`);
  const used = await compile({
    main: values.main ?? join(ROOT, "main.ts"),
    out,
    way: parseWay(values.way),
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
