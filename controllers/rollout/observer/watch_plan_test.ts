// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";
import { create } from "@bufbuild/protobuf";
import {
  AppliedPatchesSpecSchema,
  LateFailure_Verdict as Verdict,
  PatchSetSchema,
  type WatchedMachine,
  WatchedMachineSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMaintenanceSpecSchema } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { versionsOfChange } from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { planWatch, type WatchFacts } from "./watch_plan.ts";
import { isDisturbed, machineOf, type Member, updateSample } from "./watch_sample.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

const GOOD = create(PatchSetSchema, { ids: ["a"], texts: ["good"] });
const BAD = create(PatchSetSchema, { ids: ["a"], texts: ["bad"] });
const CHANGES = versionsOfChange({ before: GOOD, after: BAD });

/** Machines in upper case have the change. */
function member(id: string, fields: Partial<Member> = {}): [string, Member] {
  const passed = id === id.toUpperCase() ? BAD : GOOD;
  return [id, {
    set: "workers",
    applied: create(AppliedPatchesSpecSchema, { configSha256: "1", passed, earlier: GOOD }),
    isReady: true,
    isInGate: false,
    isDisrupted: false,
    isRolledBack: false,
    changes: [],
    ...fields,
  }];
}

function entry(machine: string): WatchedMachine {
  const slot = { machine, since: { seconds: 10n } };
  return create(WatchedMachineSchema, { slot, changes: CHANGES, configSha256: "1", boot: "1" });
}

function failing(fault: string, boot = "1"): Partial<Member> {
  const isOfCluster = fault.startsWith("health-checks/");
  const failure = { summary: "it fails", detected: { seconds: 60n }, isOfCluster };
  const spec = { phase: Phase.DEGRADED, change: "1", boot, gatedBoot: "1", fault, failure };
  return { observation: create(MachineObservation.schema, spec), isReady: fault !== "node/" };
}

function plan(
  machines: Readonly<Record<string, Partial<Member>>>,
  facts: Partial<WatchFacts> = {},
) {
  const members = new Map(Object.entries(machines).map(([id, fields]) => member(id, fields)));
  const usual = {
    sample: [entry("B")],
    stored: [],
    policy: undefined,
    suspectsOf: () => [],
    nowMs: 0,
  };
  const result = planWatch({ ...usual, members, ...facts });
  const { spec = {}, waiting } = result.kind === "write" ? result : {};
  const { failures } = create(RolloutWatch.schema, spec);
  const verdicts = failures.map(({ verdict, machine }) => `${Verdict[verdict]} ${machine}`).join();
  return { failures, verdicts, waiting };
}

Deno.test("a machine is rolled back only if its own components fail, and no other explains that", () => {
  const [kubelet, node] = [failing("kubelet/"), failing("node/")];
  const cases: Readonly<Record<string, readonly [Parameters<typeof plan>[0], string]>> = {
    "its kubelet": [{ A: {}, B: kubelet, x: {} }, "CONFIRMED B"],
    "outside the sample": [{ A: kubelet, B: {} }, "CONFIRMED A"],
    "its Node": [{ B: node, x: {} }, "CONFIRMED B"],
    "every Node": [{ A: node, B: node }, "SUSPECTED A,SUSPECTED B"],
    "an unchanged machine too": [{ B: kubelet, x: { unreadySinceMs: 50_000 } }, "SUSPECTED B"],
    "one that was unready before": [{ B: kubelet, x: { unreadySinceMs: 5_000 } }, "CONFIRMED B"],
    "the same diagnostic elsewhere": [
      { B: failing("diagnostics/a"), x: { problems: ["a"] } },
      "SUSPECTED B",
    ],
    "an application": [{ B: failing("pods/shop"), x: {} }, "SUSPECTED B"],
    "a DaemonSet": [{ B: failing("daemon-sets/cni"), x: {} }, "SUSPECTED B"],
    "a health check": [{ B: failing("health-checks/a") }, "SUSPECTED B"],
    "a health check beside a lost machine": [{
      B: failing("health-checks/a"),
      x: { silentSinceMs: 50_000 },
    }, "SUSPECTED B"],
    "a full disk": [{ B: failing("pressure/DiskPressure") }, "SUSPECTED B"],
    "an application during a drain": [{ B: failing("pods/shop"), x: { isDisrupted: true } }, ""],
    "a timeout": [{ B: failing("") }, ""],
    "after a reboot": [{ B: failing("kubelet/", "2") }, ""],
    "after an edit with talosctl": [{ B: { ...kubelet, hasDrift: true } }, ""],
    "drift on another machine": [{ A: { hasDrift: true }, B: kubelet }, "CONFIRMED B"],
    "without the patch": [{ B: {}, x: kubelet }, ""],
  };
  for (const [name, [machines, expected]] of Object.entries(cases)) {
    strictEqual(plan(machines).verdicts, expected, name);
  }
});

Deno.test("a report names the patch and its revert, and ends with the fault or a retry", () => {
  const machines = { B: failing("pods/shop") };
  const { waiting, failures: stored } = plan(machines);
  match(waiting?.message ?? "", /on B after the change of a: .*it fails.*undo the change/);
  strictEqual(plan({ B: {} }, { stored }).waiting, undefined);
  const policy = create(ClusterMaintenanceSpecSchema, { patchAttempt: 1 });
  strictEqual(plan(machines, { stored, policy }).waiting, undefined);
});

Deno.test("a failure outlasts the watch, but none begins after it", () => {
  const machines = { B: failing("kubelet/") };
  strictEqual(
    plan(machines, { sample: [], stored: plan(machines).failures }).verdicts,
    "CONFIRMED B",
  );
  strictEqual(plan(machines, { sample: [] }).verdicts, "");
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

Deno.test("a machine leaves the sample when its baseline no longer describes it", () => {
  const sample = (fields: Partial<Member>, boot = "1") =>
    updateSample([entry("B")], {
      members: new Map([member("B", fields), member("x")]),
      boots: new Map([["B", boot]]),
      nowMs: 0,
    }).map(machineOf).join();
  const applied = create(AppliedPatchesSpecSchema, { configSha256: "2" });
  deepStrictEqual(
    [sample({}), sample({}, "2"), sample({ isDisrupted: true }), sample({ applied })],
    ["B", "", "", ""],
  );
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
    return sample.map(machineOf).join();
  };
  strictEqual(step(0, 1, 0), "w1");
  strictEqual(step(1, 100, 1), "w1,w2,w3,w99,w100");
  strictEqual(step(1, 100, 2), "w1,w2,w3,w99,w100");
  strictEqual(step(100, 200, 30), "w1,w2,w3,w199,w200");
  deepStrictEqual([step(0, 0, 31) !== "", step(0, 0, 40) !== "", step(0, 0, 41)], [true, true, ""]);
});
