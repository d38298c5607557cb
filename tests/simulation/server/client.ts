// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a user's requests as the CLI does. Virtual time passes while a request waits. @module */

import {
  acknowledgementsOf,
  hasChanges,
  refusalOf,
  type ServerOperation,
} from "../../../cli/ctl/plan/change_set.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";
import type { Api } from "./api.ts";
import { LOST, type Server } from "./server.ts";
import type { World } from "../world/world.ts";

/** What a user knows after a request. One that was `interrupted` may have had any part of its effect. */
export type Outcome = "done" | "refused" | "interrupted";

/** A change set, or an operation from which the server computes one. */
export type Work = readonly Change[] | ServerOperation;

/** The server that a client talks to. */
export interface Endpoint {
  readonly world: World;
  readonly server: Server | undefined;
  /** Lets one step of time pass. */
  step(ms?: number): Promise<void>;
}

/** A request that has not ended after this many turns of the event loop waits for the clock. */
const TURNS = 30;

/** The connection of the user. */
export class Client {
  /** The text of the last refusal. */
  refusal = "";
  readonly #endpoint: Endpoint;

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint;
  }

  /** Waits until a server runs. */
  async connect(): Promise<Server> {
    for (;; await this.#endpoint.step()) {
      const { server } = this.#endpoint;
      if (server?.isDead === false) return server;
    }
  }

  /** Sends one request. */
  async send(request: (api: Api) => Promise<unknown>): Promise<Outcome> {
    const { world } = this.#endpoint;
    const server = await this.connect();
    let hasEnded = false;
    const ending = request(server.api).then(() => undefined, (error: unknown) => error)
      .finally(() => void (hasEnded = true));
    for (let turn = 1; !hasEnded; turn++) {
      await (turn % TURNS === 0 ? this.#endpoint.step() : nextTick());
    }
    const error = await ending;
    if (error === undefined) return "done";
    if (server.isDead || error instanceof PartialWrite || String(error).includes(LOST.message)) {
      world.record("reply: interrupted");
      return "interrupted";
    }
    if (!(error instanceof CodedError)) throw error;
    this.refusal = error.message;
    world.record("reply: refused", error.message.replaceAll("\n", "; "));
    return "refused";
  }

  /** Sends a request until the server has answered. Returns whether it was accepted. */
  async insist(request: (api: Api) => Promise<unknown>): Promise<boolean> {
    let outcome: Outcome;
    do outcome = await this.send(request); while (outcome === "interrupted");
    return outcome === "done";
  }

  /** Plans and applies. Returns whether the server has accepted the work. */
  apply(describe: () => Work): Promise<boolean> {
    return this.insist(async (api) => {
      const work = describe();
      await applyPlan(api, work, await planWork(api, work));
    });
  }

  /** The reply to a request that changes nothing; `undefined` if it is refused. */
  async read<T>(request: (api: Api) => Promise<T>): Promise<T | undefined> {
    let reply: T | undefined;
    await this.insist(async (api) => reply = await request(api));
    return reply;
  }
}

/** A change set has stopped after its first write. */
class PartialWrite extends Error {}

/** Asks for a plan, and throws its refusal. */
export async function planWork({ changeSets }: Api, work: Work): Promise<ChangePlan> {
  const plan = "length" in work
    ? await changeSets.plan({ changes: [...work] })
    : (await changeSets.run({ operation: work, dryRun: true })).plan;
  if (plan === undefined) throw new TypeError("The reply has no plan");
  const refusal = refusalOf(plan);
  if (refusal !== undefined) throw refusal;
  return plan;
}

/** Applies exactly the plan that the user has read, if any, and accepts its risks. */
export async function applyPlan(
  { changeSets }: Api,
  work: Work,
  shown?: ChangePlan,
): Promise<void> {
  if (shown && !hasChanges(shown)) return;
  const { fingerprint = "", preview } = shown ?? {};
  const acceptRisk = unacknowledgedOf(preview).map(({ id }) => id);
  const { plan, failure, written } = "length" in work
    ? await changeSets.apply({
      changes: [...work, ...acknowledgementsOf({ acceptRisk })],
      fingerprint,
    })
    : await changeSets.run({ operation: work, fingerprint, acceptRisks: acceptRisk });
  const problem = plan?.preview?.problems[0] ?? failure;
  if (problem === undefined) return;
  throw written.length > 0
    ? new PartialWrite()
    : new CodedError("failedPrecondition", problem.text);
}
