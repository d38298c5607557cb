// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a local server process that tests can kill, freeze and restart. @module */

import { join } from "node:path";
import { type Child, type ChildOptions, startChild } from "../../lib/base/child.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";

/** Controls for injecting faults into a service. It restarts at the same address. */
export interface Daemon {
  start(): Promise<void>;
  kill(): Promise<void>;
  freeze(): void;
  thaw(): void;
  close(): Promise<void>;
}

const START_WITHIN_MS = 120_000;

function namesIn(folder: string): string[] {
  try {
    return [...Deno.readDirSync(folder)].map(({ name }) => name);
  } catch {
    return [];
  }
}

/** Finds a program on PATH or in Debian's PostgreSQL directories. */
export function findProgram(name: string): string | undefined {
  const debian = namesIn("/usr/lib/postgresql").sort((a, b) => Number(b) - Number(a)).map((
    version,
  ) => `/usr/lib/postgresql/${version}/bin`);
  const folder = [...Deno.env.get("PATH")?.split(":") ?? [], ...debian].find((each) =>
    namesIn(each).includes(name)
  );
  return folder && join(folder, name);
}

export interface DaemonOptions extends ChildOptions {
  /** The file whose first line is the program's PID. */
  readonly pidFile: string;
  /** Matches the line on standard error that signals readiness. */
  readonly ready: RegExp;
}

export async function startDaemon(
  program: string,
  args: readonly string[],
  options: DaemonOptions,
): Promise<Daemon> {
  let child: Child | undefined;
  let isFrozen = false;
  const signal = (name: Deno.Signal) => {
    if (child === undefined) return;
    const pid = parseInt(Deno.readTextFileSync(options.pidFile));
    // Stop the parent first, so that it neither starts nor reaps children while they are signaled.
    Deno.kill(pid, "SIGSTOP");
    const { stdout } = new Deno.Command("pgrep", { args: ["-P", String(pid)] }).outputSync();
    for (const each of [...new TextDecoder().decode(stdout).match(/\d+/g) ?? [], pid]) {
      Deno.kill(Number(each), name);
    }
    isFrozen = name === "SIGSTOP";
  };
  const close = async () => {
    if (isFrozen) signal("SIGCONT");
    await child?.close();
    child = undefined;
  };
  const start = async (triesLeft = 5): Promise<void> => {
    if (child !== undefined) return;
    const ready = Promise.withResolvers<string | undefined>();
    const timer = setTimeout(() => ready.resolve("it does not get ready"), START_WITHIN_MS);
    child = startChild(program, args, {
      ...options,
      onLine: (line) => options.ready.test(line) && ready.resolve(undefined),
    });
    const failure = await Promise.race([ready.promise, child.ended]);
    clearTimeout(timer);
    if (failure === undefined) return;
    await close();
    // The killed processes of PostgreSQL hold their shared memory for a moment.
    // deno-lint-ignore batuta/no-message-matching -- the child process writes this text
    if (triesLeft === 0 || !failure.includes("still in use")) {
      throw new CodedError("unavailable", `Cannot start ${program}: ${failure}`);
    }
    await systemClock.sleep(500);
    await start(triesLeft - 1);
  };
  await start();
  return {
    start: () => start(),
    close,
    freeze: () => signal("SIGSTOP"),
    thaw: () => signal("SIGCONT"),
    kill() {
      signal("SIGKILL");
      return close();
    },
  };
}

/** Runs a program to its end and returns what it printed. */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: Deno.CommandOptions = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, {
    ...options,
    args: [...args],
    stdin: "null",
  }).output();
  if (success) return new TextDecoder().decode(stdout);
  throw new CodedError(
    "failedPrecondition",
    `Cannot run ${program}: ${new TextDecoder().decode(stderr).trim()}`,
  );
}
