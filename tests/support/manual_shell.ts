// SPDX-License-Identifier: AGPL-3.0-or-later

/** A user's shell for the manual's examples, with its own home directory. @module */

import { ok } from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { endChild } from "./child_process.ts";
import { within } from "./server_process.ts";
import { splitCommands } from "./manual_pages.ts";
import { BATUTA_IN_SHELL } from "./program.ts";

/** The longest that one command or script may take on a busy machine, in ms. */
const TIMEOUT_MS = 300_000;

/** A running program, with standard output and standard error in one text. */
export interface Program {
  readonly child: Deno.ChildProcess;
  /** Waits for output that matches, and consumes the output up to the end of the match. */
  expect(pattern: RegExp): Promise<RegExpExecArray>;
}

/** How the last command of a script must end. */
export type Ending = "success" | "failure";

/** See {@linkcode openShell}. */
export interface Shell {
  readonly home: string;
  /** Starts a shell command that runs until the cleanup. */
  start(command: string): Program;
  /** Runs a script, and returns its output. Throws with the output if it ends in another way. */
  run(location: string, script: string, ending?: Ending): Promise<string>;
  /** Runs the arguments of `batuta ctl`, and returns the output and whether the command succeeded. */
  ctl(args: readonly string[]): Promise<{ output: string; isOk: boolean }>;
}

function startProgram(
  command: string,
  options: Deno.CommandOptions,
  cleanup: AsyncDisposableStack,
): Program {
  const child = new Deno.Command("sh", {
    ...options,
    args: ["-c", `exec ${command} 2>&1`],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  let output = "";
  let hasEnded = false;
  const reading = child.stdout.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write: (text) => void (output += text) }))
    .finally(() => hasEnded = true);
  cleanup.defer(async () => {
    await child.stdin.close().catch(() => {});
    await Promise.all([endChild(child), reading]);
  });
  const expect = async (pattern: RegExp): Promise<RegExpExecArray> => {
    await within(TIMEOUT_MS, command, () => hasEnded || pattern.test(output)).catch(() => {});
    const match = pattern.exec(output);
    ok(match, `"${command}" did not print ${pattern}:\n${output}`);
    output = output.slice(match.index + match[0].length);
    return match;
  };
  return { child, expect };
}

async function runInShell(options: Deno.CommandOptions, script: string) {
  const { success, stdout } = await new Deno.Command("sh", {
    ...options,
    args: ["-ec", `exec 2>&1\n${script}`],
    stdin: "null",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).output();
  return { output: new TextDecoder().decode(stdout), isOk: success };
}

async function runInRunner(runner: Program, args: readonly string[]) {
  const writer = runner.child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(`${JSON.stringify(args)}\n`));
  writer.releaseLock();
  const [, output = "", code] = await runner.expect(new RegExp("^([^]*?)\n\0(\\d+)\n"));
  return { output, isOk: code === "0" };
}

/** The commands that the shell has in place of installed ones. `sudo` keeps the user. */
const PROGRAMS = { batuta: BATUTA_IN_SHELL, soulctl: `${BATUTA_IN_SHELL} soulctl`, sudo: "env" };

/** Opens a shell in which `batuta` is this checkout, `docs` exists, and `ctl` calls the endpoint. */
export async function openShell(
  endpoint: string,
  cleanup: AsyncDisposableStack,
  variables: Readonly<Record<string, string>> = {},
): Promise<Shell> {
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const deno = `"$DENO" run -A --no-check --config "$ROOT/deno.json"`;
  const bin = join(home, "bin");
  await Deno.mkdir(bin);
  for (const [name, command] of Object.entries(PROGRAMS)) {
    await Deno.writeTextFile(join(bin, name), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  }
  await Deno.symlink(join(ROOT, "docs"), join(home, "docs"));
  const info = await new Deno.Command(Deno.execPath(), { args: ["info", "--json"] }).output();
  const env = {
    DENO: Deno.execPath(),
    DENO_DIR: JSON.parse(new TextDecoder().decode(info.stdout)).denoDir,
    ROOT,
    PATH: `${bin}:${Deno.env.get("PATH")}`,
    HOME: home,
    SOUL_PLUGIN_CACHE: `${home}/.cache/soul-stack/plugins`,
    TMPDIR: home,
    XDG_CONFIG_HOME: home,
    KUBECONFIG: join(home, "kubeconfig"),
    TALOSCONFIG: join(home, "talosconfig"),
    BATUTA_ENDPOINT: endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: "",
    SIDERO_SERVICE_ACCOUNT_KEY: "",
    ...variables,
  };
  const start = (command: string): Program => startProgram(command, { cwd: home, env }, cleanup);
  const runner = start(`${deno} "$ROOT/tests/support/ctl_runner.ts"`);
  const run: Shell["run"] = async (location, script, ending = "success") => {
    const commands = splitCommands(script);
    const needsShell = /[$|<>;&(]/.test(script.replace(/#.*/g, "")) ||
      commands.some(([program, subcommand]) => program !== "batuta" || subcommand !== "ctl");
    if (needsShell) {
      const { output, isOk } = await runInShell({ cwd: home, env }, script);
      ok(isOk === (ending === "success"), `${location} did not end in ${ending}:\n${output}`);
      return output;
    }
    let printed = "";
    for (const words of commands) {
      const { output, isOk } = await runInRunner(runner, words.slice(2));
      const expected: Ending = words === commands.at(-1) ? ending : "success";
      ok(
        isOk === (expected === "success"),
        `${location}: "${words.join(" ")}" did not end in ${expected}:\n${output}`,
      );
      printed += output;
    }
    return printed;
  };
  return { home, start, run, ctl: (args) => runInRunner(runner, args) };
}
