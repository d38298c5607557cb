// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs programs on the host without a shell, with a minimal environment, and in their own process
 * group so that their children can be stopped with them.
 *
 * @module
 */

import type { ChildProcess } from "node:child_process";
import { resolve } from "node:path";
import type { Readable } from "node:stream";
import { childEnvironment } from "../../../lib/base/child_environment.ts";
import { type Stream, STREAMS } from "../../destiny/modules/output_streams.ts";
import { missing } from "./failure.ts";
import { CapturedOutput } from "./output.ts";

/** The default limit on the captured stdout and stderr, each. */
const OUTPUT_BYTES = 16 * 2 ** 20;
/** The grace period between SIGTERM and SIGKILL. */
export const GRACE_MS = 3000;
/**
 * How long to read output after the exit. A daemon that the program started may keep the pipes
 * open.
 */
const LINGER_MS = 1000;
/** Appended to `PATH`, because SSH and cron sessions often lack these directories. */
const SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The account that a program runs as. */
export interface Identity {
  /** The user's name, or the ID if it has no account. */
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

export interface RunOptions {
  readonly user?: Identity | undefined;
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly cwd?: string | undefined;
  readonly stdin?: string | undefined;
  readonly outputBytes?: number;
  readonly signal?: AbortSignal;
}

export interface Exit {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** The streams of which `stdout` or `stderr` has only the beginning. */
  readonly cut: readonly Stream[];
  /** The end of each stream, however long it was. */
  readonly tails: Readonly<Record<Stream, string>>;
}

/** The error of a program that was stopped by a timeout or a cancellation, with its output. */
export class ProgramStopped extends Error {
  constructor(readonly tails: Exit["tails"]) {
    super("The program was stopped");
  }
}

/** Returns the environment variables for programs that use the network: proxies, CAs, SSH agent. */
export function networkEnvironment(): Record<string, string> {
  return childEnvironment(
    /^(?:(?:https?|all|no)_proxy|(?:HTTPS?|ALL|NO)_PROXY|SSL_CERT_FILE|SSH_AUTH_SOCK)$/,
  );
}

function environmentOf({ env, user }: RunOptions): Record<string, string> & { PATH: string } {
  const { PATH = "", ...home } = childEnvironment(/^(?:PATH|HOME)$/);
  const folders = `${PATH}:${SYSTEM_PATH}`.split(":").filter((folder) => folder.startsWith("/"));
  const own = user ? { HOME: user.home, USER: user.name, LOGNAME: user.name } : home;
  return { PATH: [...new Set(folders)].join(":"), LC_ALL: "C", ...own, ...env };
}

/** Resolves a program name or path to an executable file. */
export function findProgram(name: string, options: RunOptions = {}): string | undefined {
  const folders = name.includes("/") ? [""] : environmentOf(options).PATH.split(":");
  return folders.map((folder) => resolve(options.cwd ?? "/", folder, name)).find((path) => {
    try {
      const { isFile, mode } = Deno.statSync(path);
      return isFile && ((mode ?? 0) & 0o111) !== 0;
    } catch {
      return false;
    }
  });
}

function getProgram(name: string, options: RunOptions = {}): string {
  const path = findProgram(name, options);
  if (path !== undefined) return path;
  const hint = /\s/.test(name) ? 'pass its arguments in "args"' : "install it first";
  throw missing("program_missing", `Cannot find the program "${name}": ${hint}`);
}

/** Returns the command prefix that switches to a user, with the user's supplementary groups. */
function switchTo(user: Identity | undefined): string[] {
  if (user === undefined || user.uid === Deno.uid()) return [];
  const { name, uid, gid } = user;
  if (!findProgram("setpriv")) return [getProgram("runuser"), "-u", name, "--"];
  const groups = name === String(uid) ? "--clear-groups" : "--init-groups";
  return [getProgram("setpriv"), `--reuid=${uid}`, `--regid=${gid}`, groups, "--"];
}

/** Starts a program, such as a decompressor, whose output the caller reads as a stream. */
export function startProgram(
  [name = "", ...args]: readonly string[],
  { env, stdin = "null" }: Pick<RunOptions, "env"> & { stdin?: "null" | "piped" } = {},
): Deno.ChildProcess {
  return new Deno.Command(getProgram(name), {
    args,
    cwd: "/",
    clearEnv: true,
    env: environmentOf({ env }),
    stdin,
    stdout: "piped",
    stderr: "piped",
    detached: true,
  }).spawn();
}

/** Sends a signal to a program's whole process group. */
export function signalGroup({ pid }: { pid?: number | undefined }, signal: Deno.Signal): void {
  try {
    if (pid !== undefined) Deno.kill(-pid, signal);
  } catch {
    // The process group has already exited.
  }
}

/** Starts a program with Node's API, which unlike Deno's can pass a pipe on to another program. */
async function spawnProgram(
  [name = "", ...args]: readonly string[],
  options: RunOptions,
): Promise<ChildProcess> {
  const { spawn } = await import("node:child_process");
  options.signal?.throwIfAborted();
  const path = getProgram(name, options);
  // The runtime would rewrite the arguments of its own executable as if they were Node's.
  const shell = path === Deno.execPath() ? ["/bin/sh", "-c", 'exec "$0" "$@"'] : [];
  const [first = "", ...rest] = [...switchTo(options.user), ...shell, path, ...args];
  return spawn(first, rest, {
    cwd: options.cwd ?? "/",
    env: environmentOf(options),
    stdio: [options.stdin === undefined ? "ignore" : "pipe", "pipe", "pipe"],
    detached: true,
  });
}

/**
 * Leaves a pipe that a background process still writes to with a reader that discards the output.
 * Without a reader, the next write would kill that process. The reader outlives the agent.
 */
async function handOver(pipe: Readable | null): Promise<void> {
  if (pipe === null || pipe.readableEnded || pipe.destroyed) return;
  const { spawn } = await import("node:child_process");
  spawn("cat", [], {
    cwd: "/",
    env: environmentOf({}),
    stdio: [pipe, "ignore", "ignore"],
    detached: true,
  }).on("error", () => {}).unref();
  pipe.destroy();
}

/** Resolves with a program's exit code. Like a shell, reports death by signal N as 128 + N. */
async function waitForExit(child: ChildProcess): Promise<number> {
  const [code, signal] = await new Promise<[number | null, string | null]>((resolve, reject) =>
    child.on("error", reject).on("exit", (...ending) => resolve(ending))
  );
  if (code !== null) return code;
  const { constants } = await import("node:os");
  return 128 + (new Map(Object.entries(constants.signals)).get(signal ?? "") ?? 0);
}

/** Runs a program until it exits. On abort, stops the program, waits for it, and throws `ProgramStopped`. */
export async function runProgram(
  command: readonly string[],
  options: RunOptions = {},
): Promise<Exit> {
  const { signal, stdin, outputBytes = OUTPUT_BYTES } = options;
  const child = await spawnProgram(command, options);
  using cleanup = new DisposableStack();
  const end = () => {
    signalGroup(child, "SIGTERM");
    cleanup.adopt(setTimeout(() => signalGroup(child, "SIGKILL"), GRACE_MS), clearTimeout);
  };
  if (signal?.aborted) end();
  signal?.addEventListener("abort", end);
  cleanup.defer(() => signal?.removeEventListener("abort", end));
  // Ignore write errors, because a program does not have to read its input.
  child.stdin?.on("error", () => {}).end(stdin);
  const [out, err] = [new CapturedOutput(outputBytes), new CapturedOutput(outputBytes)];
  const capture = (pipe: Readable | null, output: CapturedOutput) =>
    new Promise((resolve) =>
      pipe?.on("data", (chunk) => output.add(chunk)).on("error", resolve).on("close", resolve)
    );
  const closed = Promise.all([capture(child.stdout, out), capture(child.stderr, err)]);
  const code = await waitForExit(child);
  await Promise.race([
    closed,
    new Promise((resolve) => cleanup.adopt(setTimeout(resolve, LINGER_MS), clearTimeout)),
  ]);
  child.stdin?.destroy();
  await Promise.all([handOver(child.stdout), handOver(child.stderr)]);
  const outputs = { stdout: out, stderr: err };
  const tails = { stdout: out.tail, stderr: err.tail };
  if (signal?.aborted) {
    signalGroup(child, "SIGKILL");
    throw new ProgramStopped(tails);
  }
  return {
    code,
    stdout: out.head,
    stderr: err.head,
    cut: STREAMS.filter((stream) => outputs[stream].isTruncated),
    tails,
  };
}
