// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs one role in `runner.py`, and stops it when the task is cancelled or times out. @module */

import { isPackageManager } from "../../destiny/modules/ansible_actions.ts";
import type { ArchivedFile } from "../../destiny/modules/ansible_archive.ts";
import { discard } from "../host/disk.ts";
import type { Host } from "../host/host.ts";
import { CapturedOutput } from "../host/output.ts";
import { GRACE_MS, signalGroup } from "../host/programs.ts";
import type { Answer, RoleEvent, RoleExit, RoleRequest, RunnerEvent } from "./events.ts";
import { writeTree } from "./packages.ts";
import { type Installation, RoleRunner } from "./runner.ts";

export interface RoleFiles extends Installation {
  /** The files of the repository that the role gets. */
  readonly project: readonly ArchivedFile[];
}

type OnEvent = (event: RoleEvent) => Promise<Answer | undefined>;

function tailOf(text: string): string {
  const output = new CapturedOutput(0);
  output.add(new TextEncoder().encode(text));
  return output.tail;
}

/** Delays a cancellation until the returned function is called. */
function delayCancellation(host: Host): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const delay = host.mustFinish(() => promise);
  return () => {
    resolve();
    return delay;
  };
}

/**
 * Follows a play until its exit or a cancellation, and keeps the process groups of its running task
 * in `groups`. The runner can be used again only if the play `hasEnded` by itself.
 */
async function follow(
  runner: RoleRunner,
  groups: Set<number>,
  host: Host,
  onEvent: OnEvent,
): Promise<RoleExit & { hasEnded: boolean } | undefined> {
  let endDelay: (() => Promise<void>) | undefined;
  let hasEnded = false;
  try {
    while (true) {
      const { done, value: line } = await runner.lines.next();
      // After a cancellation, the last line can be incomplete, and a result can be that of the signal.
      if (done || host.signal.aborted) return undefined;
      if (line === "") continue;
      const event: RunnerEvent = JSON.parse(line);
      if (event.kind === "result") groups.clear();
      if ("group" in event && event.group !== undefined) groups.add(event.group);
      if (event.kind !== "act" && event.kind !== "use") {
        await endDelay?.();
        endDelay = undefined;
      }
      if (event.kind === "exit") return { ...event, hasEnded };
      hasEnded ||= event.kind === "end";
      const answer = await onEvent(event);
      if (answer === undefined || host.signal.aborted) continue;
      if (event.kind === "start" && isPackageManager(event.use.action)) {
        endDelay = delayCancellation(host);
      }
      await runner.send(JSON.stringify(answer));
    }
  } finally {
    await endDelay?.();
  }
}

/** Passes each event to `onEvent`, which must answer the events that the runner waits at. */
export async function runRoleProcess(
  python: string,
  { project, ...installation }: RoleFiles,
  request: RoleRequest,
  host: Host,
  onEvent: OnEvent,
): Promise<RoleExit> {
  host.signal.throwIfAborted();
  const runner = await RoleRunner.take(python, installation, host);
  const groups = new Set<number>();
  const signalAll = (signal: Deno.Signal) => {
    for (const pid of [runner.pid, ...groups]) signalGroup({ pid }, signal);
  };
  const terminate = () => {
    signalAll("SIGTERM");
    void runner.closeInput();
    host.cleanup.adopt(setTimeout(() => signalAll("SIGKILL"), GRACE_MS), clearTimeout);
  };
  host.signal.addEventListener("abort", terminate);
  let exit: Awaited<ReturnType<typeof follow>>;
  let ownErrors = "";
  try {
    host.signal.throwIfAborted();
    Deno.mkdirSync(host.cleanup.adopt(runner.project, discard), { mode: 0o700 });
    writeTree(runner.project, project);
    await runner.send(`\n${JSON.stringify(request)}`);
    exit = await follow(runner, groups, host, onEvent);
  } finally {
    if (exit?.hasEnded && !host.signal.aborted) runner.keep(host);
    else ownErrors = await runner.stop();
    host.signal.removeEventListener("abort", terminate);
    if (host.signal.aborted) signalAll("SIGKILL");
  }
  return {
    isSuccess: exit?.isSuccess === true && !host.signal.aborted,
    stderr: exit ? tailOf(exit.stderr) : ownErrors,
  };
}
