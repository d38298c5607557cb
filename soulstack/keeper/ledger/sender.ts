// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends the stored requests of runs to the agents connected to this Keeper instance, and stores
 * their replies.
 *
 * A request is bound to one agent process before it is sent. It is resent only to that process, and
 * only if the agent's list of open requests shows that it never arrived. If another agent process
 * connects instead, the request is marked as orphaned, unless it is the request that restarted the agent.
 *
 * @module
 */

import { fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  ApplyRequestSchema,
  type FromKeeperSchema,
  type FromSoul,
  TaskEventSchema,
  TaskProgressSchema,
} from "../../../proto/gen/soul/keeper_pb.ts";
import {
  type Answer,
  END,
  type Ledger,
  nameOf,
  type OpenRequest,
  progressPlace,
} from "./ledger.ts";
import type { Seal } from "./seal.ts";

/** A connection to an agent: a gRPC stream, or a process started over SSH. */
export interface Link {
  readonly sid: string;
  readonly route: string;
  readonly process: string;
  /** Set if the agent process ends with the connection, so that no other instance can continue. */
  readonly isSsh?: boolean;
  /** The names of the requests that the agent listed when it connected, and of those sent since. */
  readonly known: Set<string>;
  /** Returns the time since the last data from the agent. */
  silentMs(): number;
  send(message: MessageInitShape<typeof FromKeeperSchema>): void;
}

/** An agent session that lasts for one run. */
export interface AgentSession extends Pick<Link, "process" | "send"> {
  /** The agent's messages. The first has its facts. They end when the agent exits after `close`. */
  readonly messages: AsyncIterable<FromSoul>;
  readonly close: () => void;
}

const BATCH = { rows: 1000, length: 16 << 20 };

/** Limits the requests loaded at once, because each may have 8 MiB. */
const CLAIMS_AT_ONCE = 100;

const RESTARTED =
  "the agent was restarted or its SSH connection ended, so it is unknown how much of the task ran";

/** Limits the progress that an agent can store for one request. */
const MAX_PROGRESS = { messages: 10_000, length: 4096 };

interface Reply {
  readonly to: { readonly applyId: string; readonly passage: number };
  readonly place: number;
  readonly body: Uint8Array | string;
}

function replyOf({ payload: { case: kind, value } }: FromSoul): Reply | undefined {
  if (kind === "runResult") return { to: value, place: END, body: "" };
  if (kind === "taskEvent" && value.taskIdx >= 0) {
    return { to: value, place: value.taskIdx, body: toBinary(TaskEventSchema, value) };
  }
  if (kind !== "taskProgress") return undefined;
  if (value.number < 0 || value.number >= MAX_PROGRESS.messages) return undefined;
  // A shortened note could end in a part of a secret, which would not be masked.
  const note = value.note.length > MAX_PROGRESS.length ? "(too long to show)" : value.note;
  const body = toBinary(TaskProgressSchema, { ...value, note }, { writeUnknownFields: false });
  return { to: value, place: progressPlace(value.number), body };
}

export class Sender {
  readonly #ledger: Ledger;
  readonly #seal: Seal;
  readonly #onAnswered: (runs: ReadonlySet<string>) => void;
  readonly #links = new Map<string, Link>();
  readonly #unstored: { readonly link: Link; readonly answer: Answer }[] = [];
  #unstoredLength = 0;
  #isDraining = false;
  #isDrained = false;

  constructor(ledger: Ledger, seal: Seal, onAnswered: (runs: ReadonlySet<string>) => void) {
    [this.#ledger, this.#seal, this.#onAnswered] = [ledger, seal, onAnswered];
  }

  /** Whether too many replies are buffered, so that callers must pause reading from agents. */
  get isFull(): boolean {
    return this.#unstoredLength > 4 * BATCH.length;
  }

  /** Sends no further requests over SSH. Returns whether all that were sent have their replies stored. */
  drain(): boolean {
    this.#isDraining = true;
    return this.#isDrained || !this.#links.values().some(({ isSsh }) => isSsh);
  }

  attach(link: Link): void {
    this.#links.set(link.route, link);
  }

  detach(link: Link): void {
    if (this.#links.get(link.route) === link) this.#links.delete(link.route);
  }

  /** Buffers a reply to a request, which the next `step` stores. */
  receive(link: Link, message: FromSoul): void {
    const reply = replyOf(message);
    if (reply === undefined) return;
    const key = { run: reply.to.applyId, sid: link.sid, passage: reply.to.passage };
    if (!link.known.has(nameOf(key))) return;
    const sealed_body = this.#seal.close(nameOf(key), reply.body);
    this.#unstoredLength += sealed_body.length;
    this.#unstored.push({ link, answer: { ...key, place: reply.place, sealed_body } });
  }

  /**
   * Stores buffered replies and sends due requests. With `isReview`, also checks the requests that
   * were already dispatched. Must not be called concurrently.
   */
  async step(isReview: boolean): Promise<void> {
    await this.#store();
    this.#isDrained = this.#isDraining &&
      this.#links.values().every(({ isSsh, known }) => !isSsh || known.size === 0);
    if (this.#links.size === 0) return;
    const claims: [OpenRequest, Link][] = [];
    const orphans: Answer[] = [];
    for (const request of await this.#ledger.listOpen(isReview)) {
      const [link, name] = [this.#links.get(request.route), nameOf(request)];
      if (link === undefined) continue;
      if (request.is_cancelled) {
        link.send({
          payload: {
            case: "cancelApply",
            value: { applyId: request.run, reason: "cancelled by an operator" },
          },
        });
      }
      if (link.known.has(name) || link.isSsh && this.#isDraining) continue;
      if ((request.process ?? link.process) === link.process) claims.push([request, link]);
      // If this connection has been silent since the dispatch, it may be stale and the other agent
      // process may be alive, so the request is not orphaned yet.
      else if (link.silentMs() >= request.age_ms) continue;
      else if (request.is_resumable) claims.push([request, link]);
      else {
        orphans.push({ ...request, place: END, sealed_body: this.#seal.close(name, RESTARTED) });
      }
    }
    while (claims.length > 0) await this.#dispatch(claims.splice(0, CLAIMS_AT_ONCE));
    if (orphans.length === 0) return;
    await this.#store();
    await this.#ledger.answer(orphans, "orphaned");
    this.#onAnswered(new Set(orphans.map(({ run }) => run)));
  }

  async #dispatch(claims: readonly [OpenRequest, Link][]): Promise<void> {
    const links = new Map(claims.map(([, link]) => [link.route, link]));
    const bound = await this.#ledger.dispatch(
      claims.map(([{ run, sid, passage }, { process }]) => ({ run, sid, passage, process })),
    );
    for (const request of bound) {
      const [link, name] = [links.get(request.route), nameOf(request)];
      const value = fromBinary(ApplyRequestSchema, this.#seal.open(name, request.sealed_body));
      value.attempt = request.attempt;
      link?.known.add(name);
      link?.send({ payload: { case: "applyRequest", value } });
    }
  }

  async #store(): Promise<void> {
    for (let left = this.#unstored.length; left > 0;) {
      let length = 0;
      const batch = this.#unstored.slice(0, BATCH.rows).filter(({ answer }) =>
        length < BATCH.length && (length += answer.sealed_body.length)
      );
      await this.#ledger.answer(batch.map(({ answer }) => answer), "answered");
      left -= this.#unstored.splice(0, batch.length).length;
      this.#unstoredLength -= length;
      for (const { link, answer } of batch) {
        if (answer.place !== END) continue;
        link.known.delete(nameOf(answer));
        link.send({
          payload: { case: "receipt", value: { applyId: answer.run, passage: answer.passage } },
        });
      }
      this.#onAnswered(new Set(batch.map(({ answer }) => answer.run)));
    }
  }
}
