// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ClusterMaintenanceSpecSchema as Schema,
  ClusterRepairStatusSpecSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { needsSlot } from "../../../resources/maintenance/cluster_repair_status.ts";
import type { RepairMember } from "./repair_facts.ts";
import { planRepair } from "./repair_plan.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

const UNHEALTHY = { notReadyReason: "kubelet not healthy", condition: "broken" } as const;
const DEAD = {
  ...UNHEALTHY,
  notReadyReason: "not connected",
  target: undefined,
  isConnected: false,
};
const repair = { after: "10m" };
const targetOf = (machineId: string, boot: string) => ({ machineId, address: "fdae::2", boot });

function memberOf(id: string): RepairMember {
  return {
    id,
    isControlPlane: id.startsWith("c"),
    notReadyReason: undefined,
    skipReason: undefined,
    node: fakeResource(MachineSetNode, id, {}),
    isConnected: true,
    target: targetOf(id, "first"),
    hasSlot: false,
    isFromClass: true,
    replacement: "none",
  };
}

/** Three control planes and four workers, whose sets assign every requested slot. */
class RepairScenario {
  readonly actions: string[] = [];
  current = create(ClusterRepairStatusSpecSchema);
  startedMs = 0;
  /** The server dies between the next action and its write. */
  losesWrite = false;
  #members = ["c1", "c2", "c3", "w1", "w2", "w3", "w4"].map(memberOf);
  #minute = 0;
  readonly #spec: MessageInitShape<typeof Schema>;

  constructor(spec: MessageInitShape<typeof Schema> = { repair }) {
    this.#spec = spec;
  }

  get events(): string[] {
    return this.current.events.map(({ what, machine }) => `${what} ${machine}`);
  }

  set(ids: string, change: Partial<RepairMember>): this {
    this.#members = this.#members.map((one) => ids.includes(one.id) ? { ...one, ...change } : one);
    return this;
  }

  runTo(minute: number): this {
    for (; this.#minute <= minute; this.#minute++) {
      for (let turn = 0; turn < 8; turn++) this.#plan();
    }
    return this;
  }

  #plan(): void {
    const { current, startedMs } = this;
    const holders = current.cases.filter(needsSlot).map(({ machine }) => machine);
    const members = this.#members.map((one) => ({ ...one, hasSlot: holders.includes(one.id) }));
    const nowMs = this.#minute * 60_000;
    const hold = findHold({ maintenance: create(Schema, this.#spec) }, "repair", { nowMs })?.blocker
      .message;
    const facts = { members, current, hold, nowMs, listening: listeningFrom(startedMs) };
    const { spec, action } = planRepair(create(Schema, this.#spec), facts);
    if (action !== undefined) {
      const id = action.kind === "reboot" ? action.target.machineId : action.node.metadata.id;
      this.actions.push(`${this.#minute} ${action.kind} ${id}`);
      if (action.kind === "reboot") this.set(id, { target: targetOf(id, `at ${this.#minute}`) });
      else this.set(id, { replacement: action.kind === "replace" ? "asked" : "none" });
      if (this.losesWrite) return void (this.losesWrite = false);
    }
    this.current = create(ClusterRepairStatusSpecSchema, spec);
  }
}

Deno.test("planRepair() reports a replacement whose withdrawal came too late", () => {
  const gone = { node: undefined, replacement: "asked" } as const;
  for (const seen of [[{ replacement: "begun" } as const, gone], [gone]]) {
    const scenario = new RepairScenario().set("c1", UNHEALTHY).runTo(21);
    scenario.set("c1", { condition: "failing" }).runTo(22);
    assert.equal(scenario.actions.at(-1), "22 keep c1");
    seen.forEach((change, at) => scenario.set("c1", { ...UNHEALTHY, ...change }).runTo(23 + at));
    assert.deepEqual(scenario.events, ["reboot c1", "replace c1", "replaced c1"]);
  }
});

Deno.test("planRepair() reboots, then replaces, one machine after the other", () => {
  const scenario = new RepairScenario().set("c1 w1", UNHEALTHY).runTo(60);
  assert.deepEqual(scenario.actions, ["10 reboot c1", "20 replace c1"]);
  assert.equal(scenario.current.cases[1]?.waiting, "c1 is replaced first");
  scenario.set("c1", { node: undefined, isConnected: false }).runTo(62);
  scenario.set("w1", { notReadyReason: undefined }).runTo(90);
  assert.deepEqual(scenario.events, [
    "reboot c1",
    "replace c1",
    "replaced c1",
    "reboot w1",
    "recovered w1",
  ]);
  assert.equal(scenario.current.events[0]?.reason, "not ready for 10m0s: kubelet not healthy");
  assert.deepEqual(scenario.current.cases, []);
});

Deno.test("planRepair() keeps a machine that recovers before a replacement is found", () => {
  const scenario = new RepairScenario().set("w1", DEAD).runTo(30).set("w1", {
    notReadyReason: undefined,
  }).runTo(40);
  assert.deepEqual(scenario.actions, ["20 replace w1", "31 keep w1"]);
});

Deno.test("planRepair() reboots only once if the server crashes before storing the step", () => {
  const scenario = new RepairScenario().set("w1", UNHEALTHY);
  scenario.losesWrite = true;
  assert.deepEqual(scenario.runTo(19).actions, ["10 reboot w1"]);
});

Deno.test("planRepair() restarts its timeouts after a recovery, an outage or a server start", () => {
  const breaks: ((scenario: RepairScenario) => void)[] = [
    (scenario) => scenario.set("w1", { notReadyReason: undefined }).runTo(8).set("w1", UNHEALTHY),
    (scenario) =>
      scenario.set("c1 c2", UNHEALTHY).runTo(8).set("c1 c2", { notReadyReason: undefined }),
    (scenario) => scenario.runTo(8).startedMs = 9 * 60_000,
  ];
  for (const interrupt of breaks) {
    const scenario = new RepairScenario().set("w1", UNHEALTHY).runTo(5);
    interrupt(scenario);
    assert.deepEqual(scenario.runTo(25).actions, ["19 reboot w1"]);
  }
});

const windows = [{ cron: "0 2 * * *", duration: "1h" }];
const ANY_TIME = { ...repair, outsideWindows: true };

Deno.test("planRepair() reports why it skips a machine", () => {
  const cases: [RepairScenario, RegExp][] = [
    [new RepairScenario().set("c1 c2", UNHEALTHY), /1 of 3 control planes/],
    [
      new RepairScenario().set("c3", { node: undefined, isConnected: false }).set("c1", UNHEALTHY),
      /1 of 2 control/,
    ],
    [new RepairScenario().set("w1 w2 w3 w4", DEAD), /most machines/],
    [new RepairScenario().set("w1", { ...UNHEALTHY, skipReason: "it is locked" }), /locked/],
    [new RepairScenario().set("w1", UNHEALTHY).set("w2", { node: undefined }), /w2 leaves first/],
    [new RepairScenario().set("w1", { ...DEAD, isFromClass: false }), /no class/],
    [
      new RepairScenario({ repair: { ...repair, rebootOnly: true } }).set("w1", DEAD),
      /reboots only/,
    ],
    [new RepairScenario({ repair: ANY_TIME, pause: {} }).set("w1", UNHEALTHY), /paused/],
    [new RepairScenario({ repair, windows }).set("w1", DEAD), /window opens/],
  ];
  for (const [scenario, reason] of cases) {
    const { actions, current } = scenario.runTo(40);
    assert.deepEqual(actions, [], String(reason));
    assert.match(current.cases[0]?.waiting ?? current.reason, reason);
  }
});

Deno.test("planRepair() works outside of the windows where the rule says so", () => {
  const scenario = new RepairScenario({ repair: ANY_TIME, windows }).set("w1", UNHEALTHY);
  assert.deepEqual(scenario.runTo(15).actions, ["10 reboot w1"]);
});

Deno.test("planRepair() does not ask again for a cancelled replacement until the machine was ready", () => {
  const scenario = new RepairScenario().set("w1", DEAD).runTo(30).set("w1", { replacement: "none" })
    .runTo(60);
  scenario.set("c1 c2", UNHEALTHY).runTo(62).set("c1 c2", { notReadyReason: undefined }).runTo(100);
  assert.deepEqual(scenario.actions, ["20 replace w1"]);
  assert.match(scenario.current.cases[0]?.waiting ?? "", /needs a person.*cancelled/);
  scenario.set("w1", { notReadyReason: undefined }).runTo(101).set("w1", DEAD).runTo(130);
  assert.equal(scenario.actions[1], "122 replace w1");
});

Deno.test("planRepair() does not replace a machine again whose removal was cancelled", () => {
  for (const others of [{}, UNHEALTHY]) {
    const scenario = new RepairScenario().set("w1", DEAD).runTo(30)
      .set("w1", { node: undefined, isRemovalCancelable: true, replacement: "begun" }).runTo(35)
      .set("w1", { ...memberOf("w1"), ...DEAD, isRemovalCancelable: false })
      .set("c1 c2", others).runTo(37).set("c1 c2", { notReadyReason: undefined }).runTo(100);
    assert.deepEqual(scenario.actions, ["20 replace w1"]);
    assert.deepEqual(scenario.events, ["unreachable w1", "replace w1", "given up w1"]);
  }
});

Deno.test("planRepair() reports no recovery while a rebooted machine has not passed the health gate", () => {
  const scenario = new RepairScenario().set("w1", UNHEALTHY).runTo(10)
    .set("w1", { notReadyReason: undefined, healthGateReason: "kubelet is not healthy" }).runTo(12);
  assert.match(scenario.current.cases[0]?.waiting ?? "", /not passed the health gate: kubelet/);
  assert.deepEqual(scenario.events, ["reboot w1"]);
});

Deno.test("planRepair() looks at a skipped machine again without an event", () => {
  const members = [memberOf("c1"), { ...memberOf("w1"), ...UNHEALTHY, skipReason: "a rollout" }];
  const current = { cases: [], events: [] };
  const facts = { members, current, hold: undefined, nowMs: 0 };
  assert.equal(planRepair(create(Schema, { repair }), facts).retryAfterMs, 30_000);
});

Deno.test("planRepair() does not replace a machine that may only have lost its tunnel", () => {
  const scenario = new RepairScenario().set("w1", { ...DEAD, condition: "silent" }).runTo(60);
  assert.deepEqual(scenario.set("w1", DEAD).runTo(61).actions, ["61 replace w1"]);
});

Deno.test("planRepair() does nothing to a machine that has returned, whatever its status says", () => {
  for (const condition of ["ready", "failing"] as const) {
    for (const minute of [9, 15, 60]) {
      const scenario = new RepairScenario().set("w1", { ...DEAD, condition: "silent" })
        .runTo(minute).set("w1", { condition, target: targetOf("w1", "first") });
      assert.deepEqual(scenario.runTo(90).actions, [], `${condition} after ${minute} minutes`);
    }
  }
});

Deno.test("planRepair() reboots a machine that returns broken before it replaces it", () => {
  const scenario = new RepairScenario().set("w1", { ...DEAD, condition: "silent" }).runTo(60)
    .set("w1", { ...UNHEALTHY, target: targetOf("w1", "first") });
  assert.deepEqual(scenario.runTo(90).actions, ["61 reboot w1", "71 replace w1"]);
});

Deno.test("planRepair() reboots a machine that still serves, and then calls for a person", () => {
  const scenario = new RepairScenario().set("w1", { ...UNHEALTHY, condition: "degraded" });
  assert.deepEqual(scenario.runTo(60).actions, ["10 reboot w1"]);
  assert.match(scenario.current.cases[0]?.waiting ?? "", /needs a person/);
});

Deno.test("planRepair() withdraws a waiting replacement when its evidence ends", () => {
  const scenario = new RepairScenario().set("w1", DEAD).runTo(30)
    .set("w1", { condition: "silent" }).runTo(40).set("w1", DEAD).runTo(50);
  assert.deepEqual(scenario.actions, ["20 replace w1", "31 keep w1", "41 replace w1"]);
});

Deno.test("planRepair() neither reboots nor replaces a machine while its reboot is refused", () => {
  const check = fakeFinalCheck(EtcdReason.EtcdQuorumAtRisk("c2 is down"));
  const scenario = new RepairScenario().set("c1", { ...UNHEALTHY, check }).runTo(60);
  assert.deepEqual(scenario.set("c1", { check: fakeFinalCheck() }).runTo(61).actions, [
    "61 reboot c1",
  ]);
});

Deno.test("planRepair() does not count a reboot that it has withdrawn", () => {
  const scenario = new RepairScenario().set("w1", { ...DEAD, condition: "silent" });
  const withdrawn = { machine: "w1", step: "rebooting", boot: "first", since: { seconds: 0n } };
  scenario.current = create(ClusterRepairStatusSpecSchema, { cases: [withdrawn] });
  const target = targetOf("w1", "first");
  scenario.set("w1", { condition: "failing", target, hasSlot: true }).runTo(1)
    .set("w1", { condition: "silent", target: undefined }).runTo(40)
    .set("w1", { ...UNHEALTHY, target });
  assert.deepEqual(scenario.runTo(45).actions, ["41 reboot w1"]);
});
