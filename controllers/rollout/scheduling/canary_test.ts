// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { strictEqual } from "node:assert/strict";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Check } from "../../safety/evidence/checks.ts";
import { planSlots } from "./slot_plan.ts";
import type { SlotMember } from "./slot_queue.ts";

type Slot = MessageInitShape<typeof MachineSlotSchema>;

/** A set of the workers a, b and c, which all request a slot unless `members` says otherwise. */
interface Scenario {
  readonly members?: Readonly<Record<string, Partial<SlotMember>>>;
  readonly slots?: readonly Slot[];
  readonly changed?: readonly Slot[];
  readonly failing?: Readonly<Record<string, Check>>;
  readonly regressed?: readonly string[];
  readonly broken?: string;
  readonly unsettled?: readonly string[];
}

/** The new slots: `a!` is a canary, and `a@2` is valid for version 2 of the configuration. */
function assigned({ slots = [], changed = [], unsettled = [], ...scenario }: Scenario): string {
  const ids = [..."abc"];
  const findingsOf = (id: string) => {
    const check = scenario.failing?.[id];
    return check === undefined ? [] : [{ check, message: check }];
  };
  const slotOf = (slot: Slot) => ({
    ...create(MachineSlotSchema, slot),
    wasWell: !slot.tolerated?.length,
  });
  const { spec } = planSlots({
    members: ids.map((id) => ({
      id,
      slotRequest: findingsOf(id).length > 0 ? SlotRequest.UNHEALTHY : SlotRequest.HEALTHY,
      returned: undefined,
      isSkipped: false,
      isConnected: true,
      isLeaving: false,
      isBroken: scenario.broken?.includes(id) ?? false,
      configVersion: "2",
      ...scenario.members?.[id],
    })),
    current: { slots: slots.map(slotOf), changed: changed.map(slotOf), reason: "", lastNumber: 7n },
    baselines: new Map(ids.map((id) => [id, findingsOf(id)])),
    regressions: (scenario.regressed ?? []).map((machine) => (
      { machine, change: "the patch", findings: findingsOf(machine) }
    )),
    unsettled,
    limit: Infinity,
    hasCanary: true,
    etcd: undefined,
    nowMs: 0,
  });
  return (spec.slots ?? []).slice(slots.length).map(({ machine, isCanary, configVersion }) =>
    `${machine}${isCanary ? "!" : ""}${configVersion ? `@${configVersion}` : ""}`
  ).join(" ");
}

const IDLE = { slotRequest: undefined };
const DONE = { ...IDLE, isUpToDate: true };
const OFF = { ...IDLE, isConnected: false };
const CANARY = { machine: "a", number: 5n, isCanary: true };
const FOLLOWER = { machine: "b", number: 6n, configVersion: "1" };
const PASSED = { members: { a: DONE }, changed: [CANARY] };
const NO_CNI = { a: "node", b: "node", c: "node" } as const;
const PASSED_UNREADY = { ...PASSED, changed: [{ ...CANARY, tolerated: ["node"] }] };

const CASES: Readonly<Record<string, readonly [Scenario, string]>> = {
  "starts with one worker": [{}, "a!"],
  "waits for the canary": [{ slots: [CANARY] }, ""],
  "waits for a canary that the change cut off": [{ slots: [CANARY], members: { a: OFF } }, ""],
  "changes all others after the canary": [PASSED, "b@2 c@2"],
  "needs a new canary for a further change": [{ changed: [CANARY] }, "a!"],
  "uses a canary once for each worker": [{ ...PASSED, changed: [CANARY, FOLLOWER] }, "c@2"],
  "does not count a canary that was locked or refused the change": [
    { ...PASSED, members: { a: IDLE } },
    "b!",
  ],
  "stops when the canary fails later": [
    { ...PASSED, failing: { a: "kubelet" }, regressed: ["a"] },
    "",
  ],
  "skips a worker that is off or locked": [{ members: { a: OFF } }, "b!"],
  "replaces a canary that the rollout skips": [
    { slots: [CANARY], members: { a: { ...IDLE, isSkipped: true } } },
    "b!",
  ],
  "starts no canary beside a worker that is changing": [{ slots: [FOLLOWER] }, ""],
  "does not wait for another worker that is off": [
    { slots: [FOLLOWER], members: { b: OFF } },
    "a!",
  ],
  "waits for a worker that went off after it took a newer change with its slot": [
    { slots: [FOLLOWER], members: { b: { ...OFF, sentVersion: 2 } } },
    "",
  ],
  "prefers a healthy canary": [{ failing: { a: "node", b: "talos-api" } }, "c!"],
  "starts with one worker in a cluster without a CNI": [{ failing: NO_CNI }, "a!"],
  "continues in a cluster without a CNI": [{ ...PASSED_UNREADY, failing: NO_CNI }, "b@2 c@2"],
  "does not count an unhealthy canary for healthy workers": [PASSED_UNREADY, "b!"],
  "changes workers without a kubelet at once": [
    { slots: [CANARY], failing: { b: "kubelet", c: "kubelet" }, broken: "bc" },
    "b c",
  ],
  "lets only a broken worker pass the canary": [
    { slots: [CANARY], failing: { b: "kubelet", c: "kubelet" }, broken: "c" },
    "c",
  ],
  "does not take a restarting kubelet for a broken one": [
    { failing: { a: "kubelet" }, unsettled: ["a"] },
    "b!",
  ],
  "does not wait for a worker without a kubelet": [
    { slots: [{ machine: "a", number: 5n, tolerated: ["kubelet"] }] },
    "b!",
  ],
  "gives a fix to all the workers that it has broken": [
    {
      changed: [CANARY, FOLLOWER],
      failing: { a: "node", b: "node" },
      regressed: ["a", "b"],
      broken: "ab",
    },
    "a b",
  ],
  "does not delay a repair": [{ slots: [CANARY], members: { b: { purpose: "repair" } } }, "b"],
};

for (const [name, [scenario, expected]] of Object.entries(CASES)) {
  Deno.test(`a set without an update strategy ${name}`, () =>
    strictEqual(assigned(scenario), expected));
}
