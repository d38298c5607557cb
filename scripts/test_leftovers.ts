// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Removes the temporary files and processes that failed, hung or killed tests leave behind.
 *
 * Every process of a test run inherits a unique marker variable and a private temporary folder. So
 * processes are never matched by name, and concurrent runs do not affect each other.
 *
 * @module
 */

const MARK = "BATUTA_TEST_RUN";

/** The maximum number of cleanup passes. */
const ROUNDS = 5;

/** How long to wait for a process to finish an `exec`, in ms. */
const EXEC_MS = 5_000;

/** The environment of one test run. */
export interface TestRun extends AsyncDisposable {
  /** The environment variables that every process of the run needs. */
  readonly env: Readonly<Record<string, string>> & { readonly TMPDIR: string };
}

/** A leftover process that was killed. */
interface Leftover {
  readonly pid: number;
  readonly command: string;
}

/**
 * Begins a test run. Disposing of it kills its processes and removes its files.
 *
 * @param report Receives a line for each process that had to be killed.
 */
export async function beginTestRun(report: (line: string) => void): Promise<TestRun> {
  const folder = await Deno.makeTempDir({ prefix: "batuta-tests-" });
  const mark = crypto.randomUUID();
  return {
    env: { TMPDIR: folder, XDG_STATE_HOME: folder, [MARK]: mark },
    async [Symbol.asyncDispose]() {
      // Repeat, because a process may start others or write files before it is killed.
      for (let round = 0; round < ROUNDS; round++) {
        const ended = endMarked(mark);
        for (const { pid, command } of ended) {
          report(`killed a leftover of a test: process ${pid}, ${command}`);
        }
        const isRemoved = await Deno.remove(folder, { recursive: true }).then(
          () => true,
          isMissing,
        );
        if (ended.length === 0 && isRemoved) return;
      }
      report(`cannot remove leftover test files in ${folder}`);
    },
  };
}

/** Kills all processes that have the marker. Does nothing on systems without `/proc`. */
function endMarked(mark: string): Leftover[] {
  const ended: Leftover[] = [];
  for (const pid of processes()) {
    if (pid === Deno.pid || !environmentOf(pid).includes(`${MARK}=${mark}`)) continue;
    const command = readProcess(pid, "cmdline").join(" ").trim();
    try {
      Deno.kill(pid, "SIGKILL");
      ended.push({ pid, command });
    } catch {
      // The process has already exited.
    }
  }
  return ended;
}

/** Reads a process's environment. It is empty during an `exec`, so it is read again afterward. */
function environmentOf(pid: number): string[] {
  const untilMs = performance.now() + EXEC_MS;
  while (true) {
    const before = layoutOf(pid);
    const environment = readProcess(pid, "environ");
    const isSettled = before !== undefined && before === layoutOf(pid);
    if (environment.some(Boolean) || isSettled || performance.now() > untilMs) return environment;
  }
}

/** The code and stack addresses of a process; `undefined` while it has memory but no code yet. */
function layoutOf(pid: number): string | undefined {
  const stat = readProcess(pid, "stat").join();
  // Take the fields from the 23rd on. The second field is the name, which may contain anything.
  const [size, , , code, , stack] = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(20);
  return size !== "0" && code === "0" ? undefined : `${code} ${stack}`;
}

function isMissing(error: unknown): boolean {
  return error instanceof Deno.errors.NotFound;
}

function processes(): number[] {
  try {
    return [...Deno.readDirSync("/proc")].map(({ name }) => Number(name)).filter(Number.isInteger);
  } catch {
    return [];
  }
}

/** The NUL-separated strings of a `/proc` file; none if the process exited or is another user's. */
function readProcess(pid: number, file: "environ" | "cmdline" | "stat"): string[] {
  try {
    return Deno.readTextFileSync(`/proc/${pid}/${file}`).split("\0");
  } catch {
    return [];
  }
}
