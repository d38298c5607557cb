// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs tasks with `on: keeper` inside the Keeper process, with the same task runner that agents
 * use.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  type FromKeeper,
  FromKeeperSchema,
  type FromSoul,
  FromSoulSchema,
  SoulprintFactsSchema,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { MessageQueue } from "../../../lib/rpc/stream/message_queue.ts";
import { failure } from "../../soul/host/failure.ts";
import type { Plan } from "../../soul/host/plan.ts";
import { runSession } from "../../soul/session.ts";
import type { Fleet } from "../fleet.ts";
import type { AgentSession } from "../ledger/sender.ts";
import { createMachines } from "./cloud_created.ts";
import { destroyMachines } from "./cloud_destroyed.ts";
import type { KeeperParams, ModuleContext, RunContext, States } from "./context.ts";
import { registerSouls } from "./soul.ts";
import { makeSecrets, readSecret } from "./vault.ts";

function withoutDelivery(): never {
  throw failure(
    "no_driver",
    'The Keeper cannot deliver bootstrap tokens over SSH: create the machines with self_onboard: true, or run "soul init" on each',
  );
}

/** All of these modules are idempotent, so an instance that takes a run over can repeat them. */
const MODULES: {
  readonly [Name in keyof States]: (
    fleet: Fleet,
    params: KeeperParams<Name>,
    context: ModuleContext,
  ) => Promise<Plan>;
} = {
  "core.soul.registered": registerSouls,
  "core.vault.kv-read": readSecret,
  "core.vault.kv-present": makeSecrets,
  "core.cloud.created": createMachines,
  "core.bootstrap.delivered": withoutDelivery,
  "core.cloud.destroyed": destroyMachines,
};

export function startKeeperSession(fleet: Fleet, runContext: RunContext): AgentSession {
  const [requests, messages] = [new MessageQueue<FromKeeper>({}), new MessageQueue<FromSoul>({})];
  const stop = new AbortController();
  runSession({
    facts: create(SoulprintFactsSchema),
    messages: requests,
    send: (message) => messages.push(create(FromSoulSchema, message)),
    signal: stop.signal,
    findPlanner: (name) =>
      Promise.resolve((params, { signal, isDryRun }) => {
        if (Object.hasOwn(MODULES, name)) {
          return MODULES[name as keyof States](fleet, params as never, {
            ...runContext,
            signal,
            isDryRun,
          });
        }
        if (name === "core.noop.run") return { steps: [], result: {} };
        throw failure(
          "not_on_keeper",
          `Module "${name}" runs on hosts: remove "on: keeper"`,
        );
      }),
  }).then(() => messages.end(), (error) => messages.fail(error));
  return {
    messages,
    process: "keeper",
    send: (message) => requests.push(create(FromKeeperSchema, message)),
    close: () => stop.abort(),
  };
}
