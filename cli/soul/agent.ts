// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends requests to one agent process, on this host or over SSH. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import type {
  ApplyRequest,
  PluginRequest,
  TaskEvent,
  TaskProgress,
} from "../../proto/gen/soul/keeper_pb.ts";
import { FILE_DOWNLOAD } from "../../soulstack/destiny/modules/file_streams.ts";
import { resumeWithinMs } from "../../soulstack/destiny/modules/restart_states.ts";
import { factsToJson } from "../../soulstack/destiny/modules/wire.ts";
import type { Chunk } from "../../soulstack/ssh/streamed_files.ts";
import { type AgentConnection, connectToAgent } from "../../soulstack/ssh/connection.ts";
import { processOf } from "./child_process.ts";
import { answerPluginRequest } from "./plugin_executables.ts";

/** Opens another connection to the same host. `signal` aborts when the time for it is over. */
export type Reconnect = (signal: AbortSignal) => Promise<AgentConnection>;

interface Request extends Pick<ApplyRequest, "passage" | "dryRun" | "tasks"> {
  /** Reads a part of a large file that one of the tasks copies. */
  readonly readFilePart?: (part: PluginRequest) => Promise<Chunk>;
  readonly onProgress?: (progress: TaskProgress) => void;
}

const RECONNECT_PAUSE_MS = 2000;

async function closeConnection({ messages, close }: AgentConnection): Promise<void> {
  await Promise.allSettled([close(), Array.fromAsync(messages)]);
}

export class Agent implements AsyncDisposable {
  #connection: AgentConnection;
  readonly #reconnect: Reconnect | undefined;
  readonly #applyId = crypto.randomUUID();

  private constructor(
    connection: AgentConnection,
    readonly facts: JsonObject,
    reconnect?: Reconnect,
  ) {
    [this.#connection, this.#reconnect] = [connection, reconnect];
  }

  /** Reads the host's facts, which are the agent's first message. A local agent has no `reconnect`. */
  static async open(connection: AgentConnection, reconnect?: Reconnect): Promise<Agent> {
    const { done, value } = await connection.messages.next();
    if (!done && value.payload.case === "soulprintReport" && value.payload.value.typedFacts) {
      return new Agent(connection, factsToJson(value.payload.value.typedFacts), reconnect);
    }
    await connection.close();
    throw new CodedError("unavailable", "The agent did not report the facts of its host");
  }

  /** Connects to a `soul apply` child process. */
  static async openLocal(child: Deno.ChildProcess): Promise<Agent> {
    try {
      return await Agent.open(await connectToAgent(processOf(child), { program: "the agent" }));
    } catch (cause) {
      throw new CodedError(
        "unavailable",
        "Cannot read the facts of this host (OS, network and so on) from the local agent process",
        { cause },
      );
    }
  }

  /**
   * Runs a request. `signal` cancels the running task and the rest of the request. Returns the
   * reason if the request has no result.
   */
  async apply(
    request: Request,
    signal: AbortSignal,
    onEvent: (event: TaskEvent) => void,
  ): Promise<string | undefined> {
    const [resumeMs, reconnect] = [resumeWithinMs(request), this.#reconnect];
    if (!reconnect && !request.dryRun && request.tasks[0]?.module === "core.host.rebooted") {
      return "soulctl runs on this host, and cannot wait for its reboot";
    }
    let loss = await this.#send(request, signal, onEvent);
    if (loss === undefined || resumeMs === undefined || !reconnect) return loss;
    const limit = AbortSignal.any([signal, AbortSignal.timeout(resumeMs)]);
    while (loss !== undefined && !limit.aborted) {
      await closeConnection(this.#connection);
      await systemClock.sleep(RECONNECT_PAUSE_MS, limit);
      try {
        this.#connection = await reconnect(limit);
        loss = await this.#send(request, signal, onEvent);
      } catch (error) {
        if (!limit.aborted) loss = formatError(error);
      }
    }
    if (loss === undefined) return undefined;
    return signal.aborted
      ? "the run was interrupted"
      : `the host did not come back within ${resumeMs / 1000} s: ${loss}`;
  }

  async #send(
    { readFilePart, onProgress, ...request }: Request,
    signal: AbortSignal,
    onEvent: (event: TaskEvent) => void,
  ): Promise<string | undefined> {
    if (signal.aborted) return "the run was interrupted";
    const [{ send, messages }, applyId] = [this.#connection, this.#applyId];
    const cancel = () =>
      send({ payload: { case: "cancelApply", value: { applyId, reason: "interrupted" } } });
    signal.addEventListener("abort", cancel);
    try {
      send({ payload: { case: "applyRequest", value: { ...request, applyId } } });
      while (true) {
        const next = await messages.next().catch(formatError);
        if (typeof next === "string") return next;
        if (next.done) return "the agent has exited";
        const { payload } = next.value;
        if (payload.case === "runResult") return undefined;
        if (payload.case === "taskEvent") onEvent(payload.value);
        if (payload.case === "taskProgress") onProgress?.(payload.value);
        if (payload.case === "pluginRequest") {
          const value = readFilePart && payload.value.sha256.startsWith(FILE_DOWNLOAD)
            ? await readFilePart(payload.value)
            : await answerPluginRequest(payload.value, request.tasks);
          send({ payload: { case: "pluginChunk", value } });
        }
      }
    } finally {
      signal.removeEventListener("abort", cancel);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return closeConnection(this.#connection);
  }
}
