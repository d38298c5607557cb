// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  DrainWait,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { ProcedureFacts } from "./procedure_facts.ts";
import {
  type Fields,
  LOCKED,
  planFor,
  REBOOT,
  REBOOTING,
  UNREADY,
  ZERO,
} from "./testing_procedure.ts";
import { SlotWait } from "../../../proto/gen/batuta/rollout_pb.ts";
import { LOST_MS, YIELD_MS } from "../../safety/timers.ts";
import { create } from "@bufbuild/protobuf";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";

const NO_SLOT = { slots: undefined };
const NO_BUDGET = { budget: undefined };
const WANTED = {
  slots: fakeResource(MachineSetSlots, "s", {
    reboots: ["m"],
    wait: SlotWait.TURN,
  }),
  nowMs: YIELD_MS,
};
const LOST = { nowMs: LOST_MS + 1 };
const CLOSED = { holds: { window: RolloutReason.OutsideMaintenanceWindow(undefined) } };
const PATCHED = {
  config: fakeResource(ClusterMachineConfigStatus, "m", { disruptionTicket: "t" }),
};
const DRAINING = { step: Step.DRAIN, cordoned: true };
const BLOCKED = { ...DRAINING, drainWait: DrainWait.BLOCKED };
const SENT = { step: Step.READY, reboot: { ...REBOOTING.reboot, sent: ZERO } };
const ENDED = "UNCORDON UNSPECIFIED";

/** The next step, the state of the slot, and the call. */
const CASES: Readonly<Record<string, readonly [Fields, Partial<ProcedureFacts>, string]>> = {
  "asks for a slot before it uses the budget": [{}, NO_SLOT, "QUEUED REQUESTED"],
  "begins with its slot": [{ rebootSlot: RebootSlot.REQUESTED }, {}, "INSPECT HELD"],
  "does not use a slot that it has returned": [
    { rebootSlot: RebootSlot.RETURNED },
    {},
    "QUEUED RETURNED",
  ],
  "asks for none outside the window": [{}, { ...NO_SLOT, ...CLOSED }, "QUEUED RETURNED"],
  "keeps it when the window closes": [DRAINING, CLOSED, "DRAIN HELD drain"],
  "returns it when the machine is locked": [DRAINING, LOCKED, ENDED],
  "stops a drain for which it has none": [DRAINING, NO_SLOT, ENDED],
  "needs it also after the drain of a patch": [
    REBOOTING,
    { ...NO_SLOT, ...PATCHED },
    "READY REQUESTED",
  ],
  "returns it when it is withdrawn": [DRAINING, { request: undefined }, ENDED],
  "leaves none to a patch": [
    DRAINING,
    { ...PATCHED, request: undefined },
    "DRAIN UNSPECIFIED drain",
  ],
  "yields to a change while it waits for the budget": [{}, { ...WANTED, ...NO_BUDGET }, ENDED],
  "yields while its drain is blocked": [BLOCKED, WANTED, ENDED],
  "yields while the machine is unreachable": [{ step: Step.READY }, {
    ...WANTED,
    evidence: { live: undefined },
  }, ENDED],
  "yields in a drain that it has begun again": [{ ...REBOOTING, ...BLOCKED }, WANTED, ENDED],
  "does not yield at once": [BLOCKED, { ...WANTED, nowMs: YIELD_MS - 1 }, "DRAIN HELD drain"],
  "does not yield a slot that it has just got": [
    { rebootSlot: RebootSlot.REQUESTED },
    WANTED,
    "INSPECT HELD",
  ],
  "does not yield unless a change waits": [BLOCKED, LOST, "DRAIN HELD drain"],
  "does not yield while its drain advances": [DRAINING, WANTED, "DRAIN HELD drain"],
  "does not yield in the drain of a patch": [
    BLOCKED,
    { ...WANTED, ...PATCHED },
    "DRAIN HELD drain",
  ],
  "does not yield on a broken machine": [{ unreadySince: ZERO }, {
    ...WANTED,
    ...UNREADY,
    ...NO_BUDGET,
    ...LOST,
  }, "QUEUED HELD"],
  "does not yield after a call that may have succeeded": [
    { ...BLOCKED, ...REBOOTING },
    WANTED,
    "READY HELD reboot",
  ],
  "yields if that call has had no effect": [REBOOTING, { ...WANTED, ...LOST }, ENDED],
  "keeps it until the machine is back": [SENT, {
    ...WANTED,
    holds: { lock: RolloutReason.ClusterLocked() },
  }, "READY HELD"],
  "returns it if the machine stays away": [SENT, LOST, "READY RETURNED"],
  "counts that time from the call": [
    { ...SENT, reboot: { ...SENT.reboot, sent: timestampFromMs(5) } },
    LOST,
    "READY HELD",
  ],
  "returns it if the user continues without the machine": [SENT, LOCKED, "READY RETURNED"],
  "gets a slot to finish, if it has taken effect in the queue": [{ reboot: SENT.reboot }, {
    ...NO_SLOT,
    ...LOST,
  }, "QUEUED REQUESTED"],
  "goes to the end of the queue if it yields after it has taken effect": [
    { reboot: SENT.reboot },
    { ...WANTED, ...NO_BUDGET },
    ENDED,
  ],
  "keeps its next slot for the usual time": [
    { reboot: SENT.reboot, since: timestampFromMs(1) },
    { ...WANTED, ...NO_BUDGET },
    "QUEUED HELD",
  ],
  "ends its drain under a hold, also after it has taken effect": [
    { ...DRAINING, reboot: SENT.reboot },
    LOCKED,
    ENDED,
  ],
};

for (const [name, [fields, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`a requested reboot ${name}`, () => {
    const plan = planFor(fields, { ...REBOOT, ...facts });
    ok(plan.kind === "write");
    const { step = 0, rebootSlot = 0 } = plan.spec;
    strictEqual([Step[step], RebootSlot[rebootSlot], plan.action?.call].join(" ").trim(), expected);
  });
}

Deno.test("a reboot stores whether its machine is overdue", () => {
  const isStalled = (facts: Partial<ProcedureFacts>) => {
    const plan = planFor(SENT, { ...REBOOT, ...facts });
    return plan.kind === "write" && plan.spec.reboot?.isStalled;
  };
  strictEqual(isStalled({}), false);
  strictEqual(isStalled(LOST), true);
});

Deno.test("only a ready worker without a slot, far back in the queue, runs no timer", () => {
  const polls = (fields: Fields, facts: Partial<ProcedureFacts>, queue = "abcm") => {
    const waits = [...queue].map((machine, place) => ({
      machine,
      isFarBack: place >= 3,
    }));
    const plan = planFor(fields, {
      budget: create(ClusterDisruptions.schema, { waits }),
      ...facts,
    });
    return "retryAfterMs" in plan;
  };
  const controlPlane = { etcd: undefined, hasApi: true };
  strictEqual(polls({}, {}), false);
  ok(polls({}, {}, "m"));
  ok(polls({}, REBOOT));
  ok(polls({}, LOCKED));
  ok(polls({}, UNREADY));
  ok(polls({}, { evidence: { live: undefined } }));
  ok(polls({}, { evidence: { live: liveStatus(true), controlPlane } }));
  ok(polls({ cordoned: true }, {}));
  ok(polls({ step: Step.INSPECT }, {}));
});
