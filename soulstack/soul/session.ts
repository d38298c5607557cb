// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The agent's side of a session with a Keeper or `soulctl`, over any transport. It sends the host
 * facts, then runs requests one at a time. It keeps reading messages meanwhile, so that a
 * cancellation reaches the running task.
 *
 * @module
 */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import {
  type ApplyRequest,
  type FromKeeper,
  type FromSoulSchema,
  OsFactsSchema,
  RunStatus,
  type SoulprintFacts,
} from "../../proto/gen/soul/keeper_pb.ts";
import { resumeWithinMs } from "../destiny/modules/restart_states.ts";
import { applyRequest } from "./apply_request.ts";
import type { Run } from "./attempt.ts";
import { RunMemory } from "./host/host.ts";
import { PluginDownloads } from "./plugin_downloads.ts";

export interface SessionOptions {
  readonly facts: SoulprintFacts;
  readonly messages: AsyncIterable<FromKeeper> | Iterable<FromKeeper>;
  readonly send: (message: MessageInitShape<typeof FromSoulSchema>) => void;
  /** Cancels all runs and ends the session. */
  readonly signal: AbortSignal;
  readonly isDaemon?: boolean;
  readonly pluginFolder?: Run["pluginFolder"];
  /** Replaces the host modules with other implementations, such as the Keeper's modules. */
  readonly findPlanner?: Run["findPlanner"];
}

/**
 * Limits the remembered runs. A session can last for months and is never told that a run has ended.
 */
const MAX_IDLE_RUNS = 64;

interface KnownRun {
  readonly cancel: AbortController;
  /** The highest attempt number of each request, by its sequence number (`passage`). */
  readonly attempts: Map<number, number>;
  memory: RunMemory;
  isDryRun: boolean;
  /** The number of its requests that are running or queued. */
  open: number;
}

/** Runs until `messages` ends and all requests are done. Returns whether all of them succeeded. */
export async function runSession(
  { facts, messages, send, signal, isDaemon, pluginFolder, findPlanner }: SessionOptions,
): Promise<boolean> {
  const runs = new Map<string, KnownRun>();
  const os = facts.os ?? create(OsFactsSchema);
  let queue = Promise.resolve();
  let isSuccess = true;
  const downloads = new PluginDownloads((value) =>
    send({ payload: { case: "pluginRequest", value } })
  );

  const apply = async (request: ApplyRequest, run: KnownRun) => {
    const { applyId, attempt, passage, dryRun: isDryRun } = request;
    // A real run must never see the simulated changes of a dry run.
    if (run.isDryRun !== isDryRun) {
      await run.memory.stopIdle();
      Object.assign(run, { isDryRun, memory: new RunMemory() });
    }
    const isResumable = resumeWithinMs(request) !== undefined;
    const reply: typeof send = (message) => {
      // The next agent process answers such a request.
      if (!(isResumable && signal.aborted)) send(message);
    };
    const status = await applyRequest(
      request,
      {
        os,
        isDryRun,
        isDaemon,
        pluginFolder,
        request: `${applyId} ${passage}`,
        findPlanner,
        download: (sha256, signal) => downloads.read({ applyId, passage, sha256 }, signal),
        memory: run.memory,
        shutdown: signal,
        signal: AbortSignal.any([signal, run.cancel.signal]),
      },
      (value) => reply({ payload: { case: "taskEvent", value } }),
      (value) => reply({ payload: { case: "taskProgress", value } }),
    );
    run.open--;
    isSuccess &&= status === RunStatus.SUCCESS;
    reply({ payload: { case: "runResult", value: { applyId, attempt, passage, status } } });
  };

  const read = async () => {
    for await (const { payload } of messages) {
      if (payload.case === "pluginChunk") downloads.receive(payload.value);
      if (payload.case !== "applyRequest" && payload.case !== "cancelApply") continue;
      const run = runs.get(payload.value.applyId) ??
        {
          cancel: new AbortController(),
          attempts: new Map(),
          memory: new RunMemory(),
          isDryRun: false,
          open: 0,
        };
      runs.delete(payload.value.applyId);
      for (const [id] of [...runs].filter(([, { open }]) => open === 0).slice(0, -MAX_IDLE_RUNS)) {
        runs.delete(id);
      }
      runs.set(payload.value.applyId, run);
      if (payload.case === "cancelApply") run.cancel.abort();
      else if (payload.value.attempt >= (run.attempts.get(payload.value.passage) ?? -Infinity)) {
        run.attempts.set(payload.value.passage, payload.value.attempt);
        run.open++;
        queue = queue.then(() => apply(payload.value, run));
      }
    }
  };

  send({
    payload: { case: "soulprintReport", value: { collectedAt: timestampNow(), typedFacts: facts } },
  });
  try {
    if (!signal.aborted) {
      await Promise.race([
        read(),
        new Promise((resolve) => signal.addEventListener("abort", resolve)),
      ]);
    }
  } finally {
    downloads.close();
    await queue;
    await Promise.all([...runs.values()].map(({ memory }) => memory.stopIdle()));
  }
  return isSuccess && !signal.aborted;
}
