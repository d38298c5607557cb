// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { startedNow } from "../../../lib/base/testing_clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import { clusterRepairStatusController } from "./cluster_repair_status.ts";
import { observerController } from "../../rollout/observer/testing.ts";

Deno.test("a repair waits for a restore, and skips a machine that is upgraded or has returned", async () => {
  const unasked = () => Promise.reject(new Error("Nothing is to be done"));
  const controller = clusterRepairStatusController({
    clock: systemClock,
    talos: { reboot: unasked, readComponents: unasked, etcdStatus: unasked, etcdMembers: unasked },
    kubernetes: HEALTHY_KUBERNETES,
    nodes: { edit: unasked, keep: unasked },
  });
  await using harness = startHarness(controller);
  const labels = {
    [LABEL_CLUSTER]: "c",
    [LABEL_MACHINE_SET]: "p",
    [LABEL_CONTROL_PLANE_ROLE]: "",
    [LABEL_FROM_CLASS]: "",
  };
  const annotations = { [ANNOTATION_WAS_READY]: "" };
  for (const id of "abc") {
    await harness.create(MachineSetNode, id, {}, { labels });
    await harness.create(ClusterMachineStatus, id, { ready: id !== "a" }, { labels, annotations });
  }
  await harness.create(Cluster, "c", {});
  await harness.create(EtcdRecoveryStatus, "c", { phase: Recovery.WIPING });
  await harness.create(ClusterMaintenance, "c", { repair: { after: "5m" } });
  await harness.settled();
  await harness.update(ClusterRepairStatus, "c", { cases: [{ machine: "a", step: "failed" }] });
  await harness.restart();
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => match(spec.cases[0]?.waiting ?? "", /being restored/),
  );
  await harness.create(MachineSetSlots, "p", { slots: [{ machine: "a", purpose: "upgrade" }] });
  await harness.destroy(EtcdRecoveryStatus, "c");
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => match(spec.reason, /going through a change/),
  );
  await harness.create(Link, "a", { claimants: [{ uuid: "y" }] });
  await harness.destroy(MachineSetSlots, "p");
  await harness.restart();
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => match(spec.reason, /a is not repaired: machine a has returned as UUID y/),
  );
});

Deno.test("a repair skips a reachable machine that a rollout has broken", async () => {
  const unasked = () => Promise.reject(new Error("Nothing is to be done"));
  await using harness = startHarness(clusterRepairStatusController({
    clock: systemClock,
    talos: { reboot: unasked, readComponents: unasked, etcdStatus: unasked, etcdMembers: unasked },
    kubernetes: HEALTHY_KUBERNETES,
    nodes: { edit: unasked, keep: unasked },
  }));
  const unready = ["broken", "off", "unhealthy-before", "unchanged"];
  for (const id of [...unready, "c1", "c2", "c3", "c4", "c5"]) {
    const ready = !unready.includes(id);
    const labels = {
      [LABEL_CLUSTER]: "c",
      [LABEL_MACHINE_SET]: ready ? "p" : "w",
      ...(ready ? { [LABEL_CONTROL_PLANE_ROLE]: "" } : {}),
      ...(id === "off" ? {} : { [LABEL_CONNECTED]: "" }),
    };
    const annotations = { [ANNOTATION_WAS_READY]: "" };
    await harness.create(MachineSetNode, id, {}, { labels });
    await harness.create(ClusterMachineStatus, id, { ready }, { labels, annotations });
  }
  await harness.create(MachineSetSlots, "w", {
    changed: [
      { machine: "broken", wasWell: true },
      { machine: "off", wasWell: true },
      { machine: "unhealthy-before", tolerated: ["kubelet"] },
    ],
  });
  await harness.create(Cluster, "c", {});
  await harness.create(ClusterMaintenance, "c", { repair: { after: "5m" } });
  await harness.eventually(ClusterRepairStatus, "c", ({ spec }) => {
    deepStrictEqual(spec.cases.map(({ machine }) => machine).sort(), unready.slice(1).sort());
    match(spec.reason, /^broken is not repaired: .*revert/);
  });
});

Deno.test("a repair skips a machine that is out of service, or may be since a backup", async () => {
  const unasked = () => Promise.reject(new Error("Nothing is to be done"));
  await using harness = startHarness(clusterRepairStatusController({
    clock: systemClock,
    talos: { reboot: unasked, readComponents: unasked, etcdStatus: unasked, etcdMembers: unasked },
    kubernetes: HEALTHY_KUBERNETES,
    nodes: { edit: unasked, keep: unasked },
  }));
  const annotations = { [ANNOTATION_WAS_READY]: "" };
  for (const id of ["out", "drained", "c1", "c2", "c3", "c4", "c5"]) {
    const ready = id.startsWith("c");
    const labels = { [LABEL_CLUSTER]: "c", ...ready && { [LABEL_CONTROL_PLANE_ROLE]: "" } };
    await harness.create(MachineSetNode, id, {}, { labels });
    const spec = { ready, ...id === "out" && { outOfService: {} } };
    await harness.create(ClusterMachineStatus, id, spec, { labels, annotations });
  }
  await harness.create(DisruptionRequest, "drained", {});
  await harness.create(Cluster, "c", {});
  await harness.create(ClusterMaintenance, "c", { repair: { after: "5m" } });
  await harness.eventually(ClusterRepairStatus, "c", ({ spec }) => {
    deepStrictEqual(spec.cases.map(({ machine }) => machine), ["drained"]);
    match(spec.reason, /^out is not repaired: it is out of service/);
  });
  await harness.create(RestoreCheck, "c", { pending: ["drained"], isResumed: true });
  await harness.eventually(ClusterRepairStatus, "c", ({ spec }) => {
    deepStrictEqual(spec.cases, []);
    match(spec.reason, /^drained is not repaired: it has not been read since/);
  });
  await harness.update(RestoreCheck, "c", { pending: [], isResumed: true });
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => deepStrictEqual(spec.cases.length, 1),
  );
});

Deno.test("a rebooted machine that Talos reports ready must still pass the health gate", async () => {
  const unasked = () => Promise.reject(new Error("Nothing is to be done"));
  let kubelet = { startedMs: 2, isHealthy: false };
  const ports = {
    clock: startedNow(systemClock),
    talos: {
      reboot: unasked,
      readComponents: () => Promise.resolve({ ...fakeComponents(false), kubelet }),
      etcdStatus: unasked,
      etcdMembers: unasked,
    },
    kubernetes: HEALTHY_KUBERNETES,
    nodes: { edit: unasked, keep: unasked },
  };
  await using harness = startHarness(
    clusterRepairStatusController(ports),
    observerController(ports),
  );
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "w", [LABEL_CONNECTED]: "" };
  await createRunningMachine(harness, "a");
  await harness.create(ClusterMachine, "a", {}, { labels });
  await harness.create(MachineSetNode, "a", {}, { labels });
  await harness.create(ClusterMachineStatus, "a", { ready: true, stage: Stage.RUNNING }, {
    labels,
  });
  await harness.create(Cluster, "c", {});
  await harness.create(ClusterMaintenance, "c", {
    repair: { after: "5m" },
    controlPlaneWatch: "0s",
  });
  await harness.settled();
  await harness.update(ClusterRepairStatus, "c", {
    cases: [{ machine: "a", step: "rebooted", boot: "boot-0" }],
  });
  await harness.restart();
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => match(spec.cases[0]?.waiting ?? "", /health gate: kubelet is not healthy/),
  );
  kubelet = { ...kubelet, isHealthy: true };
  await harness.eventually(
    ClusterRepairStatus,
    "c",
    ({ spec }) => deepStrictEqual(spec.events.map(({ what }) => what), ["recovered"]),
  );
});
