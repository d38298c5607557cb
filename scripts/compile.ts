// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the single executable `dist/batuta`.
 *
 * On Linux the packer (`pack.ts`) builds it from the running `deno`. Other systems, and
 * `--way compile`, use `deno compile`, which downloads `denort` or takes it from DENORT_BIN. Both
 * embed the same launcher, bundles and flags. The result is started once as a smoke test.
 *
 * Usage: `compile.ts [--out FILE] [--way compile|pack] [--main MODULE]`
 *
 * @module
 */

import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { archiveOf, WHOLE_PROGRAM } from "../lib/base/bundles.ts";
import { HEAP_FLAGS } from "../lib/base/environment.ts";
import { formatError } from "../lib/base/errors.ts";
import { writeProgram } from "../lib/base/write_program.ts";
import { PERMISSIONS, UNSTABLE } from "../cli/runtime_flags.js";
import { UI_BUNDLE } from "../server/ui/files.ts";
import { buildUi, compress } from "./build_ui.ts";
import {
  AGENT_MAIN,
  type Bundled,
  bundleWithLauncher,
  type Outcome,
  requireAscii,
  runDeno,
} from "./bundle.ts";
import { bundleCtl } from "./bundle_ctl.ts";
import { packExecutable } from "./pack.ts";
import { type Architecture, NATIVE, readRuntime, targetOf } from "./release/platforms.ts";
import { withTempDir } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** How an executable was made. */
export type BuildMethod = "deno compile" | "packer";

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
  /** By default, the packer on Linux and `deno compile` elsewhere. */
  readonly way?: "compile" | "pack" | undefined;
  readonly permissions?: readonly string[];
  /** Receives progress messages. */
  readonly report?: (line: string) => void;
}

function isBatuta(main: string): boolean {
  return resolve(ROOT, main) === join(ROOT, "main.ts");
}

/** The entry module of each role (`cli/roles.ts`) and worker that has a bundle, except `ctl` and `overview`. */
const ENTRIES = {
  serve: new URL("../cli/serve_main.ts", import.meta.url),
  soul: new URL("../cli/soul/main.ts", import.meta.url),
  keeper: new URL("../cli/keeper/main.ts", import.meta.url),
  server: new URL("../cli/serve_worker.ts", import.meta.url),
  tunnel: new URL("../server/proxy/tunnel_worker.ts", import.meta.url),
  sqlite: new URL("../lib/cosi/store/sqlite/worker.ts", import.meta.url),
  programs: new URL("../soulstack/keeper/programs/worker.ts", import.meta.url),
};

const OVERVIEW = fileURLToPath(new URL("../cli/overview_main.ts", import.meta.url));

/** Bundles a program with its roles and workers, and builds the web UI. */
export async function bundleProgram(main: string): Promise<Bundled> {
  const whole = { [WHOLE_PROGRAM]: resolve(ROOT, main) };
  if (!isBatuta(main)) return await bundleWithLauncher(whole);
  const entries = Object.entries(ENTRIES).map(([name, url]) => [name, fileURLToPath(url)]);
  const { launcher, bundles } = await bundleWithLauncher(
    { ...whole, agent: AGENT_MAIN, ...Object.fromEntries(entries) },
  );
  const scripts = { ...bundles, ctl: await bundleCtl(), overview: await bundleCtl(OVERVIEW) };
  Object.values(scripts).forEach(requireAscii);
  const ui = JSON.stringify(compress(await buildUi()));
  return { launcher, bundles: { ...scripts, [UI_BUNDLE]: ui } };
}

/** Writes the input of `deno compile` into a folder. Its entry point is `main.js`. */
export async function writeCompilerInput(
  folder: string,
  { launcher, bundles }: Bundled,
): Promise<void> {
  await Deno.writeTextFile(join(folder, "main.js"), launcher);
  await Deno.writeFile(join(folder, "bundles"), ReadableStream.from(archiveOf(bundles)));
}

/**
 * The flags that `deno compile` embeds. Its result ignores the variable from which a packed server
 * takes its heap limits.
 */
export function compilerFlags(permissions: readonly string[] = PERMISSIONS): string[] {
  return [...permissions, ...UNSTABLE, `--v8-flags=${HEAP_FLAGS[1]}`];
}

/** @param target By default, this machine. */
function runCompiler(
  bundled: Bundled,
  { out, permissions }: WriteOptions,
  target?: string,
): Promise<Outcome> {
  if (target !== undefined && Deno.env.has("DENORT_BIN")) {
    return Promise.resolve({ ok: false, output: "DENORT_BIN is for this machine's platform" });
  }
  return withTempDir(async (cwd) => {
    await writeCompilerInput(cwd, bundled);
    // A failed or interrupted run must leave no partial file in the folder of a release.
    const draft = join(cwd, basename(out));
    const outcome = await runDeno([
      ...["compile", "--no-check", "--no-config", "--no-lock", ...compilerFlags(permissions)],
      ...target === undefined ? [] : [`--target=${target}`],
      ...["--include=bundles", `--output=${draft}`, "main.js"],
    ], { cwd, signal: AbortSignal.timeout(COMPILE_TIMEOUT_MS) });
    if (outcome.ok) await Deno.copyFile(draft, out);
    return outcome;
  });
}

/**
 * Writes an executable for macOS or Windows, with only the bundles of clients. Only `deno compile`
 * can make one, so unless `way` requires that method, a failure is only reported.
 */
export async function writeClient(
  { launcher, bundles }: Bundled,
  target: string,
  options: WriteOptions,
): Promise<void> {
  const { out, way, report = () => {} } = options;
  if (way === "pack") return report(`${out}: left out, because the packer is for Linux`);
  const kept = Object.entries(bundles).filter(([name]) =>
    [WHOLE_PROGRAM, "ctl", "overview"].includes(name)
  );
  const client = { launcher, bundles: Object.fromEntries(kept) };
  const { ok, output } = await runCompiler(client, options, target);
  if (!ok && way === "compile") throw new Error(`Cannot compile for ${target}:\n${output}`);
  report(`${out}: ${ok ? "made by deno compile" : `left out (${reasonOf(output)})`}`);
}

async function runPacker(
  { launcher, bundles }: Bundled,
  { out, architecture = NATIVE, permissions = PERMISSIONS }: WriteOptions,
): Promise<void> {
  const file = packExecutable({
    runtime: await readRuntime(architecture),
    program: new TextEncoder().encode(launcher),
    flags: [...permissions, ...UNSTABLE],
  });
  writeProgram(out, file, ...archiveOf(bundles));
}

/** The root cause of a failed run, which the runtime prints as its last line. */
function reasonOf(output: string): string {
  return output.split("\n").at(-1)?.replace(/^\s*\d+: /, "") || "no reason given";
}

/** Writes the executable of a bundled program, and returns the method that made it. */
export async function writeBundled(bundled: Bundled, options: WriteOptions): Promise<BuildMethod> {
  const { out, architecture = NATIVE } = options;
  await Deno.mkdir(dirname(out), { recursive: true });
  if ((options.way ?? (Deno.build.os === "linux" ? "pack" : "compile")) === "pack") {
    await runPacker(bundled, options);
    return "packer";
  }
  const target = architecture === NATIVE ? undefined : targetOf(architecture);
  const { ok, output } = await runCompiler(bundled, options, target);
  if (!ok) throw new Error(`Cannot compile:\n${output}`);
  return "deno compile";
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
