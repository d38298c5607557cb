// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import {
  ControlPlaneStatusSpec_Condition_Severity as Severity,
  ControlPlaneStatusSpec_Condition_Status as Status,
} from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { planControlPlaneStatus } from "./control_plane_status.ts";

const SET = fakeResource(MachineSet, "c", {}, { labels: { [LABEL_CONTROL_PLANE_ROLE]: "" } });

function machine(id: string, { isConnected = true, etcd = "healthy" } = {}) {
  return fakeResource(ClusterMachineStatus, id, {}, {
    labels: isConnected ? { [LABEL_CONNECTED]: "" } : {},
    annotations: { [ANNOTATION_ETCD_HEALTH]: etcd },
  });
}

function conditions(...machines: ReturnType<typeof machine>[]) {
  const plan = planControlPlaneStatus(SET, { machines, roster: undefined });
  if (plan.kind !== "write") throw new Error(`Unexpected ${plan.kind}`);
  return plan.spec.conditions?.map(({ status, severity, reason }) => ({
    status,
    severity,
    reason,
  }));
}

const READY = { status: Status.Ready, severity: Severity.Info, reason: "" };

Deno.test("planControlPlaneStatus() is ready when all are connected and healthy members", () => {
  deepStrictEqual(conditions(machine("a")), [READY, READY]);
});

Deno.test("planControlPlaneStatus() names a minority that is missing as a warning", () => {
  deepStrictEqual(conditions(machine("a"), machine("b", { isConnected: false }), machine("c")), [
    READY,
    { status: Status.NotReady, severity: Severity.Warning, reason: "not connected: b" },
  ]);
});

Deno.test("planControlPlaneStatus() is an error when the majority is in danger", () => {
  const [etcd] = conditions(
    machine("a"),
    machine("b", { etcd: "etcd is not healthy" }),
    machine("c", { etcd: "etcd does not run" }),
  ) ?? [];
  deepStrictEqual([etcd?.severity, etcd?.reason], [
    Severity.Error,
    "etcd is not healthy: b; etcd does not run: c",
  ]);
  strictEqual(conditions()?.every(({ severity }) => severity === Severity.Error), true);
});

Deno.test("planControlPlaneStatus() writes no status for worker sets", () => {
  const workers = fakeResource(MachineSet, "w", {});
  strictEqual(planControlPlaneStatus(workers, { machines: [], roster: undefined }).kind, "destroy");
});

Deno.test("planControlPlaneStatus() counts orphaned members as voters, but not learners", () => {
  const cases = [
    [{ machine: "b", isLearner: true }, Severity.Warning, "a learner without a vote: b"],
    [{ id: "7", reason: "why" }, Severity.Error, 'member 7 "" of etcd has no machine: why'],
  ] as const;
  for (const [member, severity, reason] of cases) {
    const roster = fakeResource(EtcdRoster, "s", { members: [{ machine: "a" }, member] });
    const plan = planControlPlaneStatus(SET, { machines: [machine("a"), machine("b")], roster });
    const [etcd] = plan.kind === "write" && plan.spec.conditions || [];
    deepStrictEqual([etcd?.severity, etcd?.reason], [severity, reason]);
  }
});
