// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the agent's open requests across reconnects. Work continues when a stream breaks, no
 * request runs twice, and replies are resent until a Keeper confirms that it has stored them.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { type FromKeeper, type FromSoulSchema, RunStatus } from "../../proto/gen/soul/keeper_pb.ts";

export type AgentMessage = MessageInitShape<typeof FromSoulSchema>;

/** How many confirmed requests are remembered. One is resent only if the database lost writes. */
const MAX_SETTLED = 1000;

export class RequestTracker {
  readonly process = crypto.randomUUID();
  readonly #open = new Map<
    string,
    { applyId: string; passage: number; attempt: number; answers: AgentMessage[] }
  >();
  readonly #settled = new Set<string>();
  #send: ((message: AgentMessage) => void) | undefined;

  /** Whether a Keeper has confirmed the replies to all requests. */
  get isIdle(): boolean {
    return this.#open.size === 0;
  }

  /**
   * Starts using a new stream. After this, messages of earlier streams must not be passed to
   * `admit`.
   */
  attach(send: (message: AgentMessage) => void): void {
    this.#send = send;
    const open = [...this.#open.values()];
    send({
      payload: {
        case: "wardRoster",
        value: { active: open.map(({ answers: _, ...request }) => request) },
      },
    });
    for (const { answers } of open) answers.forEach((answer) => send(answer));
  }

  /** Tracks a message from the Keeper, and returns whether the session must process it. */
  admit({ payload }: FromKeeper): boolean {
    if (payload.case !== "applyRequest" && payload.case !== "receipt") {
      return payload.case === "cancelApply" || payload.case === "pluginChunk";
    }
    const { applyId, passage } = payload.value;
    const name = `${applyId} ${passage}`;
    if (payload.case === "receipt") {
      if (this.#open.delete(name)) this.#settled.add(name);
      if (this.#settled.size > MAX_SETTLED) {
        this.#settled.delete(this.#settled.values().next().value ?? "");
      }
      return false;
    }
    // Fail the run explicitly. Without a reply, it would wait forever.
    if (this.#settled.has(name)) {
      this.tell({
        payload: { case: "runResult", value: { applyId, passage, status: RunStatus.FAILED } },
      });
    }
    if (this.#open.has(name) || this.#settled.has(name)) return false;
    this.#open.set(name, { applyId, passage, attempt: payload.value.attempt, answers: [] });
    return true;
  }

  /** Sends a reply from the session, and keeps it for resending until it is confirmed. */
  tell(message: AgentMessage): void {
    const { payload } = message;
    if (payload?.case === "pluginRequest") this.#send?.(message);
    const isReply = payload?.case === "taskEvent" || payload?.case === "taskProgress" ||
      payload?.case === "runResult";
    if (!isReply) return;
    this.#open.get(`${payload.value.applyId} ${payload.value.passage}`)?.answers.push(message);
    this.#send?.(message);
  }
}
