// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates Linux namespaces, and runs programs in them. @module */

import { type Child, type ChildOptions, startChild } from "../../lib/base/child.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { shellWord } from "../../lib/base/shell.ts";

/** The command prefix that enters a set of namespaces. An empty prefix is the host. */
export type Namespaces = readonly string[];

/** Debian keeps `nft` and `runc` in directories that not every PATH has. */
export const SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin";

/** Runs a shell script to its end, and returns its output. Values belong in `args`. */
export async function runScript(
  namespaces: Namespaces,
  script: string,
  ...args: readonly string[]
): Promise<string> {
  const [program = "sh", ...rest] = [...namespaces, "sh", "-ec", script, "sh", ...args];
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args: rest,
    clearEnv: true,
    env: { PATH: SYSTEM_PATH },
    stdin: "null",
  }).output();
  const decoder = new TextDecoder();
  if (code === 0) return decoder.decode(stdout);
  throw new CodedError(
    "failedPrecondition",
    decoder.decode(stderr).trim() || `"${script.trim().split("\n")[0]}" exited with ${code}`,
  );
}

/** Starts a program that appends its output to a file. */
export function startLogged(
  namespaces: Namespaces,
  logFile: string,
  command: readonly string[],
  endsBy: ChildOptions["endsBy"] = "KILL",
): Child {
  return startChild("sh", ["-c", 'exec "$@" >>"$0" 2>&1', logFile, ...command], {
    through: namespaces,
    endsBy,
    env: { PATH: SYSTEM_PATH },
  });
}

/** Writes the script `enter`, which runs its arguments in the namespaces. */
export async function writeEnterScript(namespaces: Namespaces, directory: string): Promise<void> {
  const script = `#!/bin/sh\nexec ${namespaces.map(shellWord).join(" ")} "$@"\n`;
  await Deno.writeTextFile(`${directory}/enter`, script, { mode: 0o700 });
}

/** The process that keeps namespaces alive. */
export interface NamespaceOwner extends AsyncDisposable {
  /** Its PID on the host. */
  readonly pid: string;
  readonly namespaces: Namespaces;
}

/**
 * Creates namespaces of the given kinds, such as `--net`. Entering them always includes the user
 * namespace, which `nsenter` refuses for the host's, so a reused PID never leads to the host.
 */
export async function createNamespaces(
  parent: Namespaces,
  kinds: readonly string[],
): Promise<NamespaceOwner> {
  const started = Promise.withResolvers<string>();
  // While it waits, the shell reaps the orphans of its PID namespace.
  const idle = kinds.includes("--pid") ? "sleep infinity & wait" : "exec sleep infinity";
  const script = `read pid rest </proc/self/stat; echo $pid >&2; ${idle}`;
  const child = startChild("unshare", [...kinds, "--kill-child", "sh", "-c", script], {
    through: parent,
    endsBy: "KILL",
    env: { PATH: SYSTEM_PATH },
    onLine: started.resolve,
  });
  const pid = await Promise.race([started.promise, child.ended]);
  if (!/^\d+$/.test(pid)) {
    await child.close();
    throw new CodedError("failedPrecondition", `Cannot create namespaces: ${pid}`);
  }
  return {
    pid,
    namespaces: ["nsenter", "--target", pid, ...new Set(["--user", ...kinds])],
    [Symbol.asyncDispose]: child.close,
  };
}
