// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a server program, such as etcd, as a child process that never outlives this process.
 *
 * @module
 */

import { splitLines } from "./lines.ts";
import { childEnvironment } from "./child_environment.ts";
import { CodedError } from "./errors.ts";

/** A running program. */
export interface Child {
  /** The PID of the wrapper shell, which exits with the program. */
  readonly pid: number;
  /** The last lines that the program wrote to standard error. */
  readonly tail: readonly string[];
  /** Resolves with those lines when the program exits. */
  readonly ended: Promise<string>;
  /** Stops the program and waits until it has exited. */
  readonly close: () => Promise<void>;
}

// The wrapper shell stops the child when the shell's standard input closes, which happens however
// this process exits: an orphaned etcd would keep its data directory locked. A child that ignores
// the signal is killed after four seconds, within the server's shutdown timeout.
const SHELL = `
signal=$1
shift
exec 3<&0
"$@" 3<&- &
child=$!
(cat <&3 >/dev/null; kill -$signal $child; sleep 4; kill -KILL $child) 2>/dev/null &
watcher=$!
wait $child
code=$?
kill $watcher
exit $code
`;

/** Longer output lines are truncated to this number of characters. */
const LINE_LIMIT = 4096;

/** The number of output lines that are reported when the program exits. */
const TAIL_LINES = 3;

export interface ChildOptions {
  /** Receives each line that the program writes to standard error. */
  readonly onLine?: ((line: string) => void) | undefined;
  /** The signal that stops the program. Use `KILL` if it has no data to save. */
  readonly endsBy?: "TERM" | "INT" | "KILL";
  /** The program's environment variables, in addition to `PATH`. */
  readonly env?: Readonly<Record<string, string>>;
  /** The user and working directory, for a program that refuses to run as root. */
  readonly user?: Pick<Deno.CommandOptions, "uid" | "gid" | "cwd">;
  /** A command that runs the wrapper shell, such as `nsenter` with its options. */
  readonly through?: readonly string[];
}

/** Starts a program. */
export function startChild(
  binary: string,
  args: readonly string[],
  { onLine, endsBy = "TERM", ...options }: ChildOptions,
): Child {
  const child = spawn(binary, args, endsBy, options);
  const tail: string[] = [];
  const reading = readLines(child.stderr, (line) => {
    tail.push(line);
    if (tail.length > TAIL_LINES) tail.shift();
    onLine?.(line);
  });
  const ended = (async () => {
    await child.status;
    await child.stdin.close().catch(() => {});
    await reading;
    return tail.join("\n");
  })();
  const close = async (): Promise<void> => {
    await child.stdin.close().catch(() => {});
    await ended;
  };
  return { pid: child.pid, tail, ended, close };
}

function spawn(
  binary: string,
  args: readonly string[],
  signal: string,
  { user, env, through = [] }: ChildOptions,
): Deno.ChildProcess {
  const [program, ...leading] = [...through, "sh"];
  const command = new Deno.Command(program, {
    ...user,
    args: [...leading, "-c", SHELL, "sh", signal, binary, ...args],
    // The server's environment contains the state key, and its ETCD_* variables may be for another
    // etcd.
    clearEnv: true,
    env: {
      PATH: "/usr/local/bin:/usr/bin:/bin",
      ...childEnvironment(/^PATH$/, { PATH: Deno.env.get("PATH") ?? "" }),
      ...env,
    },
    // Otherwise Ctrl-C would stop the child before the server has finished its last writes.
    detached: true,
    stdin: "piped",
    stdout: "null",
    stderr: "piped",
  });
  try {
    return command.spawn();
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot start ${binary}: the shell "sh" cannot be started, which is needed to launch it`,
      {
        cause,
      },
    );
  }
}

async function readLines(
  stream: ReadableStream<Uint8Array>,
  take: (line: string) => void,
): Promise<void> {
  for await (const lines of splitLines(stream, { maxLength: LINE_LIMIT })) {
    for (const line of lines) if (line !== "") take(line);
  }
}
