// SPDX-License-Identifier: AGPL-3.0-or-later

/** Executes a run on connected agents, and cancels it on a signal. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { TaskEvent } from "../../proto/gen/soul/keeper_pb.ts";
import type { HostRequest } from "../../soulstack/destiny/plan/host_progress.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import type { Run, RunAction } from "../../soulstack/destiny/plan/run.ts";
import type { Agent } from "./agent.ts";
import type { HostRecords } from "./host_records.ts";
import type { Progress } from "./progress.ts";

export const EXIT = {
  done: 0,
  failed: 1,
  refused: 2,
  differs: 3,
  unknown: 4,
  unreachable: 5,
} as const;

/** Returns a signal that the first Ctrl-C aborts. The second exits at once. */
export function watchInterrupts(): AbortSignal {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(name, () => stop.signal.aborted ? Deno.exit(EXIT.failed) : stop.abort());
  }
  return stop.signal;
}

/** Sends the run's requests to the hosts concurrently. Returns the action that ends the run. */
export async function drive(
  run: Run,
  reach: (sid: string) => Promise<Agent | string>,
  records: HostRecords,
  progress: Progress,
  signal: AbortSignal,
): Promise<RunAction> {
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
    const agent = signal.aborted ? "the run was interrupted" : await reach(sid);
    if (typeof agent === "string") run.finish(sid, passage, agent, false);
    else run.finish(sid, passage, await agent.apply(request, signal, onEvent));
  };
  let reply = Promise.withResolvers<void>();
  while (true) {
    const move = run.next();
    records.storePending(run.takePending());
    if (move.kind === "request") {
      send(move.request).then(() => reply.resolve(), (error) => reply.reject(error));
    } else if (move.kind === "wait") {
      await reply.promise;
      reply = Promise.withResolvers();
    } else return move;
  }
}
