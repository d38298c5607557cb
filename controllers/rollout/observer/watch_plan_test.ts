// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import type { NodeEvidence } from "../../../adapters/kubernetes/node_evidence.ts";
import {
  AppliedPatchesSpecSchema,
  ConfigRollbackSpecSchema,
  LateFailure_Verdict as Verdict,
  PatchSetSchema,
  type WatchedMachine,
  WatchedMachineSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMaintenanceSpecSchema } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { MachineSlotSchema, OutcomeBaselineSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { versionsOfChange } from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import { planWatch } from "./watch_plan.ts";
import {
  hasReachedAll,
  isDisturbed,
  machineOf,
  type Member,
  selectUnchanged,
  updateSample,
} from "./watch_sample.ts";
import { advanceSymptoms, type Context, hasLeftNode, type Symptoms } from "./watch_symptoms.ts";

const GOOD = create(PatchSetSchema, { ids: ["a"], texts: ["good"] });
const BAD = create(PatchSetSchema, { ids: ["a"], texts: ["bad"] });
const CHANGES = versionsOfChange({ before: GOOD, after: BAD });

const APP: Finding = { check: "pods", item: "shop", message: "shop is down" };
const DISK: Finding = { check: "pressure", item: "DiskPressure", message: "the disk is full" };
const NODE: Finding = { check: "node", message: "not ready" };
const OFF: Finding = { check: "talos-api", message: "", isInconclusive: true };
const USERS: Finding = { ...APP, check: "health-checks" };

/** Machines in upper case have the change. `c` and `C` are control planes, and `y` has no pods. */
function member(id: string, fields: Partial<Member> = {}): [string, Member] {
  const passed = id === id.toUpperCase() ? BAD : GOOD;
  return [id, {
    set: "workers",
    isControlPlane: id.toLowerCase() === "c",
    applied: create(AppliedPatchesSpecSchema, { configSha256: "1", passed }),
    isReady: true,
    isInGate: false,
    isDisrupted: false,
    isRolledBack: false,
    changes: [],
    ...fields,
  }];
}

function entry(machine: string): WatchedMachine {
  const changes = machine === machine.toUpperCase() ? CHANGES : [];
  const slot = { machine, baseline: { applications: machine === "y" ? [] : ["shop"] } };
  return create(WatchedMachineSchema, { slot, changes, configSha256: "1", boot: "1" });
}

interface Story {
  /** The findings of a machine in one second. */
  readonly at: (id: string, second: number, isRolledBack: boolean) => Finding | false;
  readonly context?: Partial<Context>;
  readonly isPaused?: boolean;
  readonly retriedAt?: number;
  /** How long a rollback waits for its turn, in seconds. */
  readonly delay?: number;
}

/** Polls like the controller, with rollbacks that take 10 seconds. Returns each new verdict. */
function verdicts(ids: string, story: Story): string[] {
  const { at, context, isPaused, retriedAt = Infinity, delay = 0 } = story;
  const members = new Map([...ids].map((id) => member(id)));
  const symptoms = new Map<string, Symptoms>();
  const seen: string[] = [];
  let spec = create(RolloutWatch.schema, { machines: [...ids].map(entry) });
  for (let second = 0, last = ""; second < 700; second += 5) {
    const [nowMs, { machines, failure }] = [second * 1000, spec];
    const suspect = failure?.verdict === Verdict.SUSPECTED ? failure : undefined;
    const dueMs = suspect && !isPaused
      ? (Number(suspect.decided?.seconds) + delay + 10) * 1000
      : Infinity;
    for (const id of machines.map(machineOf)) {
      const isSuspect = id === suspect?.machine;
      const finding = at(id, second, isSuspect && nowMs >= dueMs);
      const observation = { findings: finding ? [finding] : [], instances: {}, heartbeat: "" };
      const usual = { tolerated: [], isDisturbed: false, isResumed: false, nowMs };
      const suspected = isSuspect ? suspect.fault : undefined;
      symptoms.set(
        id,
        advanceSymptoms(symptoms.get(id), observation, { ...usual, suspected, ...context }),
      );
    }
    const rollback = create(ConfigRollbackSpecSchema, isPaused ? {} : { restored: GOOD });
    const plan = planWatch({
      sample: machines,
      failure,
      members,
      symptoms,
      lateRollbacks: new Map(failure ? [[failure.machine, rollback]] : []),
      restoredMs: nowMs >= dueMs ? dueMs : undefined,
      policy: create(ClusterMaintenanceSpecSchema, { patchAttempt: Number(second >= retriedAt) }),
      suspectsOf: () => [],
      startedMs: 0,
      nowMs,
    });
    spec = create(RolloutWatch.schema, plan.kind === "write" ? plan.spec : {});
    const now = spec.failure ? `${Verdict[spec.failure.verdict]} ${spec.failure.machine}` : "";
    if (now !== last) seen.push(`${second} ${now || "ended"}`);
    last = now;
  }
  return seen;
}

/** A fault of these machines from the first minute on, which a rollback heals. */
const on = (ids: string, finding = DISK): Story["at"] => (id, second, isRolledBack) =>
  ids.includes(id) && second >= 60 && !isRolledBack && finding;

Deno.test("a change is blamed at once only if most changed machines degrade, and comparable ones do not", () => {
  const other = { ...DISK, item: "PIDPressure" };
  const healed = ["90 SUSPECTED B", "130 CONFIRMED B"];
  const cases: Readonly<Record<string, readonly [string, Story["at"], string[]]>> = {
    "the only changed machine": ["Bx", on("B"), ["90 CONFIRMED B"]],
    "a Node": ["ABx", on("AB", NODE), ["105 CONFIRMED B"]],
    "one of several": ["ABDx", on("B"), healed],
    "all have changed": ["AB", on("AB"), healed],
    "only a control plane has not": ["ABc", on("AB"), healed],
    "a worker before a control plane": ["BC", on("BC"), healed],
    "the unchanged one is off": [
      "Bx",
      (id, ...rest) => id === "x" ? OFF : on("B")(id, ...rest),
      healed,
    ],
    "it has a similar fault": [
      "Bx",
      (id, ...rest) => id === "x" ? other : on("B")(id, ...rest),
      healed,
    ],
    "it has the same fault": ["Bx", on("Bx"), []],
    "a user's check": ["Bx", on("B", USERS), healed],
    "a user's check on all": ["Bx", on("Bx", USERS), healed],
  };
  for (const [name, [ids, at, expected]] of Object.entries(cases)) {
    deepStrictEqual(verdicts(ids, { at }), expected, name);
  }
});

Deno.test("what has another explanation, or no evidence, stops nothing", () => {
  const stories: Readonly<Record<string, Story>> = {
    "inconclusive": { at: on("B", { ...DISK, isInconclusive: true }) },
    "powered off": { at: on("B", OFF) },
    "short": { at: (id, second) => second < 85 && on("B")(id, second, false) },
    "from before the change": { at: on("B", NODE), context: { tolerated: ["node"] } },
    "another machine is down": { at: on("B"), context: { isDisturbed: true } },
    "after an outage of the server": {
      at: (id, second) => id === "B" && second < 170 && DISK,
      context: { isResumed: true },
    },
    "after an outage of the API": {
      at: (id, second) =>
        id === "B" && (second < 60 ? { ...NODE, isInconclusive: true } : second < 200 && DISK),
    },
  };
  for (const [name, story] of Object.entries(stories)) {
    deepStrictEqual(verdicts("Bx", story), [], name);
  }
});

Deno.test("the rollback of one machine decides, and is tried once", () => {
  const stubborn: Story["at"] = (id, second) => on("AB")(id, second, false);
  deepStrictEqual(verdicts("AB", { at: stubborn }), ["90 SUSPECTED B", "280 UNRELATED B"]);
  const silent: Story["at"] = (id, second, isRolledBack) =>
    isRolledBack ? OFF : on("AB")(id, second, false);
  deepStrictEqual(verdicts("AB", { at: silent }), ["90 SUSPECTED B"]);
});

Deno.test("one application on one machine rolls back only that machine, and only if it stays down", () => {
  const down = (isDown: (second: number) => boolean): Story["at"] => (id, second) =>
    id === "B" && second >= 60 && isDown(second) && APP;
  const cases: Readonly<Record<string, readonly [Story["at"], string[]]>> = {
    "a slow restart": [down((second) => second < 150), []],
    "missed readiness probes": [down((second) => second % 60 < 20), []],
    "a crash loop": [down((second) => second % 300 > 50), ["240 SUSPECTED B", "430 UNRELATED B"]],
    "healed by the rollback": [on("B", APP), ["240 SUSPECTED B", "550 ended"]],
  };
  for (const [name, [at, expected]] of Object.entries(cases)) {
    for (const ids of ["AB", "Bx"]) deepStrictEqual(verdicts(ids, { at }), expected, name);
  }
});

Deno.test("an application that fails on several machines is compared with one that runs it", () => {
  const at = on("AB", APP);
  deepStrictEqual(verdicts("ABx", { at }), ["90 CONFIRMED B"]);
  deepStrictEqual(verdicts("ABy", { at }), ["240 SUSPECTED B", "280 CONFIRMED B"]);
  const until = (end: number): Story => ({
    at: (id, second) => second < end && at(id, second, false),
  });
  deepStrictEqual(verdicts("AB", until(200)), []);
  deepStrictEqual(verdicts("AB", until(260)), ["240 SUSPECTED B", "560 ended"]);
});

Deno.test("an application that is down on most nodes counts once all machines have changed", () => {
  const at = on("AB", { ...APP, isInconclusive: true });
  deepStrictEqual(verdicts("AB", { at }), []);
  const context = { hasReachedAll: true };
  deepStrictEqual(verdicts("AB", { at, context }), ["240 SUSPECTED B", "280 CONFIRMED B"]);
  const reached = (ids: string, suspect?: string) =>
    hasReachedAll(entry("B"), [...ids].map(entry), {
      members: new Map([...ids].map((id) => member(id))),
      suspect,
    });
  deepStrictEqual([reached("ABc"), reached("Bx"), reached("Bx", "x")], [true, false, true]);
});

Deno.test("a fault that ends while the rollback waits for its turn blames nothing", () => {
  const at: Story["at"] = (id, second) => second < 200 && on("B")(id, second, false);
  deepStrictEqual(verdicts("AB", { at, delay: 300 }), ["90 SUSPECTED B", "230 UNRELATED B"]);
});

Deno.test("a drain or a change without a patch on another machine explains a workload's fault", () => {
  const applied = create(AppliedPatchesSpecSchema, { passed: GOOD, pending: GOOD });
  const disturbs = (fields: Partial<Member>) =>
    isDisturbed(entry("B"), new Map([member("B"), member("x", fields)]));
  deepStrictEqual(
    [{}, { isInGate: true }, { changes: CHANGES }, { isDisrupted: true }, { applied }].map(
      disturbs,
    ),
    [false, false, false, true, true],
  );
});

Deno.test("a fault that has ended because its workload left the node needs a second machine", () => {
  const context = { hasLeft: true };
  deepStrictEqual(verdicts("AB", { at: on("B", APP), context }), [
    "240 SUSPECTED B",
    "280 UNRELATED B",
  ]);
  deepStrictEqual(verdicts("AB", { at: on("AB", APP), context }), [
    "240 SUSPECTED B",
    "280 CONFIRMED B",
  ]);
  const hasLeft = (fault: string, application: string) =>
    hasLeftNode(
      fault,
      {
        node: { workloads: { pods: [{ application, isReady: true }] } } as unknown as NodeEvidence,
      },
      create(OutcomeBaselineSchema, { applications: ["ns/shop/1"] }),
    );
  deepStrictEqual([
    hasLeft("pods/ns/shop/1", "ns/shop/1"),
    hasLeft("pods/ns/shop/1", "ns/shop/2"),
    hasLeft("pressure/DiskPressure", "ns/shop/2"),
  ], [false, true, false]);
});

Deno.test("a Node that flaps has healed only when it has stayed ready for five minutes", () => {
  const at: Story["at"] = (_id, second, isRolledBack) =>
    !isRolledBack && second % 90 === 45 && NODE;
  deepStrictEqual(verdicts("AB", { at }), ["135 SUSPECTED B", "445 CONFIRMED B"]);
  deepStrictEqual(verdicts("AB", { at: (id, second) => at(id, second, false) }), [
    "135 SUSPECTED B",
    "405 UNRELATED B",
  ]);
});

Deno.test("a suspicion ends with a retry, or if the machine recovers before its rollback", () => {
  const at: Story["at"] = (id, second) => second < 200 && on("B")(id, second, false);
  deepStrictEqual(verdicts("AB", { at, isPaused: true }), ["90 SUSPECTED B", "230 ended"]);
  deepStrictEqual(verdicts("AB", { at, isPaused: true, retriedAt: 150 }), [
    "90 SUSPECTED B",
    "150 ended",
  ]);
});

Deno.test("an API server that stays down is a fault, although its Node cannot be read", () => {
  let symptoms: Symptoms | undefined;
  const findings: Finding[] = [
    { check: "kube-apiserver", message: "down" },
    { check: "kube-apiserver-readyz", message: "" },
    { check: "kube-scheduler", message: "" },
    { ...NODE, isInconclusive: true },
  ];
  for (const nowMs of [0, 5_000]) {
    const context = { tolerated: [], isDisturbed: false, isResumed: false, nowMs };
    symptoms = advanceSymptoms(symptoms, { findings, instances: {}, heartbeat: "" }, context);
  }
  deepStrictEqual([...symptoms?.faults.keys() ?? []], ["kube-apiserver/kube-apiserver"]);
});

Deno.test("a machine leaves the sample when its baseline no longer describes it", () => {
  const sample = (fields: Partial<Member>, boot = "1", suspect?: string) =>
    updateSample([entry("B"), entry("x")], {
      members: new Map([member("B", fields), member("x")]),
      boots: new Map([["B", boot]]),
      suspect,
      nowMs: 0,
    }).map(machineOf).join();
  const applied = create(AppliedPatchesSpecSchema, { configSha256: "2" });
  deepStrictEqual(
    [sample({}), sample({}, "2"), sample({ isDisrupted: true }), sample({ applied })],
    ["B,x", "", "", ""],
  );
  strictEqual(sample({ applied, isInGate: true }, "1", "B"), "B,x");
});

Deno.test("the sample of a large rollout is small, and is kept until ten minutes after its end", () => {
  const ids = Array.from({ length: 200 }, (_, at) => `w${at + 1}`);
  let sample: WatchedMachine[] = [];
  /** The machines from `from` to `to` are in the health gate. */
  const step = (from: number, to: number, minute: number) => {
    const members = new Map(ids.map((machine, at) => {
      const slot = create(MachineSlotSchema, { machine, number: BigInt(at + 1) });
      return member(
        machine,
        at >= from && at < to ? { slot, changes: CHANGES, isInGate: true } : {},
      );
    }));
    const facts = { members, boots: new Map(ids.map((id) => [id, "1"])), nowMs: minute * 60_000 };
    sample = updateSample(sample, facts);
    ok(selectUnchanged(sample, facts).length <= 2);
    return sample.map(machineOf).join();
  };
  strictEqual(step(0, 1, 0), "w1");
  strictEqual(step(1, 100, 1), "w1,w2,w3,w99,w100");
  strictEqual(step(1, 100, 2), "w1,w2,w3,w99,w100");
  strictEqual(step(100, 200, 30), "w1,w2,w3,w199,w200");
  deepStrictEqual([step(0, 0, 31) !== "", step(0, 0, 40) !== "", step(0, 0, 41)], [true, true, ""]);
});
