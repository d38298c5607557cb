// SPDX-License-Identifier: AGPL-3.0-or-later

/** Executes a run on connected agents, and cancels it on a signal. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { nextTick } from "../../lib/base/tick.ts";
import type { PluginRequest, TaskEvent, TaskProgress } from "../../proto/gen/soul/keeper_pb.ts";
import type { HostRequest } from "../../soulstack/destiny/plan/host_progress.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import type { Run, RunAction } from "../../soulstack/destiny/plan/run.ts";
import type { Files } from "../../soulstack/destiny/source/sources.ts";
import { fileFinder, type FindFile, StreamedFiles } from "../../soulstack/ssh/streamed_files.ts";
import type { Agent } from "./agent.ts";
import type { JournalFile } from "./journal_file.ts";
import type { Progress } from "./progress.ts";

export const EXIT = {
  done: 0,
  failed: 1,
  refused: 2,
  differs: 3,
  unknown: 4,
  unreachable: 5,
} as const;

/** How long a finished entry may stay in the stored journal. */
const FLUSH_MS = 250;

/** Returns a signal that the first Ctrl-C aborts. The second exits at once. */
export function watchInterrupts(): AbortSignal {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(name, () => stop.signal.aborted ? Deno.exit(EXIT.failed) : stop.abort());
  }
  return stop.signal;
}

interface Delivery {
  /** Returns the agent of a host, or the reason why there is none. */
  readonly reach: (sid: string) => Promise<Agent | string>;
  /** The sources of the run, from which large files are streamed. */
  readonly sources: Files;
}

/** Sends the run's requests to the hosts concurrently. Returns the action that ends the run. */
export async function drive(
  run: Run,
  { reach, sources }: Delivery,
  journal: JournalFile,
  progress: Progress,
  signal: AbortSignal,
): Promise<RunAction> {
  const files = new StreamedFiles();
  const send = async ({ sid, passage, delayMs, tasks }: HostRequest) => {
    progress.working(delayMs > 0 ? "retrying" : "running", tasks[0]?.name);
    if (delayMs > 0) await systemClock.sleep(delayMs, signal);
    const request = { passage, tasks, dryRun: run.plan.isDry };
    const onEvent = (event: TaskEvent) => {
      run.record(sid, event);
      progress.working("running", tasks[event.taskIdx + 1]?.name);
    };
    if (sid === KEEPER) {
      const { runKeeperTasks } = await import("../../soulstack/keeper/modules/from_file.ts");
      await runKeeperTasks(request, run.plan.secrets, signal, onEvent);
      return run.finish(sid, passage);
    }
    let find: FindFile | undefined;
    const readFilePart = (part: PluginRequest) =>
      files.answer(part, find ??= fileFinder([sources], tasks));
    const onProgress = (message: TaskProgress) => {
      const report = run.describeProgress(sid, message);
      if (report) progress.running(report);
    };
    const agent = signal.aborted ? "the run was interrupted" : await reach(sid);
    if (typeof agent === "string") return run.finish(sid, passage, agent, false);
    const loss = await agent.apply({ ...request, readFilePart, onProgress }, signal, onEvent);
    run.finish(sid, passage, loss);
  };
  return await sendAll(run, journal, send).finally(() => files[Symbol.dispose]());
}

/** Stores new work before its requests leave, with one write for all hosts that are ready. */
async function sendAll(
  run: Run,
  journal: JournalFile,
  send: (request: HostRequest) => Promise<void>,
): Promise<RunAction> {
  let reply = Promise.withResolvers<void>();
  let [flushAtMs, failure]: [number, unknown?] = [performance.now() + FLUSH_MS];
  const timer = setInterval(() => reply.resolve(), FLUSH_MS);
  using _timer = { [Symbol.dispose]: () => clearInterval(timer) };
  const ready: HostRequest[] = [];
  while (true) {
    if (failure !== undefined) throw failure;
    const move = run.next();
    journal.update(run.takeJournal());
    if (move.kind === "request") {
      ready.push(move.request);
      if (journal.hasNewWork) continue;
    } else if (move.kind !== "wait" || ready.length > 0 || performance.now() >= flushAtMs) {
      journal.flush();
      flushAtMs = performance.now() + FLUSH_MS;
    }
    for (const request of ready.splice(0)) {
      send(request).catch((error) => failure ??= error).then(() => reply.resolve());
    }
    if (move.kind === "wait") {
      await reply.promise;
      // Replies that arrive together share a write.
      if (run.plan.sids.length > 1) await nextTick();
      reply = Promise.withResolvers();
    } else if (move.kind !== "request") return move;
  }
}
