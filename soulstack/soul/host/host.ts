// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The context that a module gets for one attempt of a task: OS facts, files, dry-run state, and
 * helpers to run programs.
 *
 * @module
 */

import type { OsFacts } from "../../../proto/gen/soul/keeper_pb.ts";
import { lastLines } from "../../destiny/modules/output_streams.ts";
import { failure, unpredictable } from "./failure.ts";
import { Files } from "./files.ts";
import { type Exit, type RunOptions, runProgram } from "./programs.ts";

/** The state that the tasks of one run share, across all requests of the run. */
export class RunMemory {
  readonly files = new Files();
  /** The packages, services and other items that a dry run would have changed. */
  readonly subjects = new Set<string>();
  /** The IDs of the accounts that a dry run would have created; negative if the system picks it. */
  readonly accounts = new Map<string, number>();
  /** Accounts that a dry run would have removed. */
  readonly removedAccounts = new Set<string>();
  /** The records that a dry run would have written, by file. */
  readonly records = new Map<string, string>();
  /** Directories that a dry run has found writable. */
  readonly writable = new Set<string>();
  /** The last task of a dry run whose effects on the host are not all known. */
  unforeseenTask: string | undefined;
  /** The last task that a dry run would have changed the host with. */
  changingTask: string | undefined;
  hasFreshPackageLists = false;
  /** The processes that wait for a later task of the run. */
  readonly idle = new Set<{ stop(): Promise<unknown> }>();

  async stopIdle(): Promise<void> {
    await Promise.all([...this.idle].map((each) => each.stop()));
  }
}

export interface Host {
  readonly os: OsFacts;
  readonly isDryRun: boolean;
  /** Whether the task has a secret or `no_log`, so that the files that it writes are private. */
  readonly hasSecret?: boolean;
  /** Whether the task has `no_log`. */
  readonly isUnlogged?: boolean;
  /** Whether the agent is a permanent one, which outlives the run. */
  readonly isDaemon?: boolean | undefined;
  /** The configured folder for downloaded plug-ins. */
  readonly pluginFolder?: string | undefined;
  /** Names the request. It is the same when the request is sent again. */
  readonly request: string;
  /** Reads a plug-in or a large file from the sender of the request. */
  readonly download?: (sha256: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Shows a line to the operator while the task runs. */
  readonly reportProgress?: (note: string) => void;
  readonly memory: RunMemory;
  readonly files: Files;
  /** Aborts when the task is cancelled or times out. */
  readonly signal: AbortSignal;
  /** Runs work that would damage the host if stopped, so that `signal` waits for it. */
  readonly mustFinish: <T>(work: () => T) => Promise<Awaited<T>>;
  /** Resources that are released when the attempt ends. */
  readonly cleanup: DisposableStack;
  readonly warnings: Set<string>;
}

/** Returns the folder in which the agent keeps plug-ins, Ansible and its records. */
export function pluginFolderOf({ pluginFolder }: Host): string {
  const home = Deno.uid() === 0 ? "/var/lib" : `${Deno.env.get("HOME")}/.cache`;
  return pluginFolder ?? Deno.env.get("SOUL_PLUGIN_CACHE") ?? `${home}/soul-stack/plugins`;
}

/** Throws if a read-only task may fail in a dry run only because an earlier change was not made. */
export function checkFailureIsReal({ isDryRun, memory }: Host, fault: string): void {
  const earlier = memory.changingTask ?? memory.unforeseenTask;
  if (!isDryRun || earlier === undefined) return;
  throw unpredictable(`${fault} as the host is now, but "${earlier}" may change that`);
}

/** Runs a program and returns its exit code and output. A non-zero exit code is not an error. */
export function runUnchecked(
  host: Host,
  command: readonly string[],
  options: RunOptions = {},
): Promise<Exit> {
  return runProgram(command, { ...options, signal: host.signal });
}

/** Runs a program and returns its stdout. Fails the task on a non-zero exit code. */
export async function runChecked(
  host: Host,
  command: readonly string[],
  options: RunOptions = {},
): Promise<string> {
  const exit = await runUnchecked(host, command, options);
  if (exit.code !== 0) throw failure("program_failed", describeExit(command[0], exit));
  return exit.stdout;
}

/** Describes a failed program with the end of its output, with credentials removed from URLs. */
export function describeExit(program: string | undefined, { code, tails }: Exit): string {
  const lines = lastLines(tails, 12);
  const words = withoutCredentials(lines.join("\n"));
  return `Program "${program}" exited with code ${code}:${lines.length > 1 ? "\n" : " "}${words}`;
}

/** Redacts the user names and passwords of the URLs in a string. */
export function withoutCredentials(text: string): string {
  return text.replace(/:\/\/[^\s/]+@/g, "://REDACTED@");
}
