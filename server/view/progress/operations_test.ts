// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Restore } from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  KubernetesUpgradeStatusSpec_Phase as Kubernetes,
  SecretRotationSpec_Component as Component,
  SecretRotationSpec_Phase as Rotation,
  TalosUpgradeStatusSpec_Phase as Talos,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import {
  ClusterBootstrapStatus,
  ClusterStatus,
  OngoingTask,
} from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_MANIFEST_STEP,
  ANNOTATION_WAS_READY,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { listOperations } from "./operations.ts";
import {
  at,
  factsOf,
  machineLines,
  machineOf,
  recordsOf,
  resourceOf,
  type RolloutInit,
  stepLines,
} from "./testing.ts";

const BOOTSTRAPPED = resourceOf(ClusterBootstrapStatus, "prod", { bootstrapped: true });
const HEALTHY = { [ANNOTATION_ETCD_HEALTH]: "healthy" };
const RUNNING = [BOOTSTRAPPED, ...["cp1", "cp2", "w1"].flatMap((id) => machineOf(id, "ready"))];

Deno.test("an idle cluster, a rebooting machine and an import have no operation", () => {
  deepStrictEqual(listOperations(factsOf(RUNNING)), []);
  const rebooting = machineOf("w2", Stage.REBOOTING, { [ANNOTATION_WAS_READY]: "" });
  deepStrictEqual(listOperations(factsOf([...RUNNING, ...rebooting])), []);
  const annotations = { [ANNOTATION_IMPORT_IN_PROGRESS]: "" };
  deepStrictEqual(listOperations(factsOf(machineOf("cp1", Stage.UNKNOWN), { annotations })), []);
});

Deno.test("a creation puts each machine on its step, and counts from the cluster's creation", () => {
  const [creation] = listOperations(factsOf([
    BOOTSTRAPPED,
    ...machineOf("cp1", "ready"),
    ...machineOf("cp2", Stage.RUNNING, HEALTHY),
    ...machineOf("cp3", Stage.BOOTING),
    ...machineOf("w1", Stage.BOOTING),
    ...machineOf("w2", Stage.INSTALLING),
  ], { created: at(900) }));
  deepStrictEqual([creation?.title, creation?.summary, creation?.startedMs], [
    "Creating the cluster",
    "1 of 5 machines ready",
    900_000,
  ]);
  deepStrictEqual(machineLines(creation), [
    "host-cp1 done",
    "host-cp2 active Kubernetes",
    "host-cp3 active etcd",
    "host-w1 active Booting",
    "host-w2 active Installing",
  ]);
  deepStrictEqual(stepLines(creation), [
    "Installing active 4/5",
    "Booting active 3/5",
    "etcd active 2/3",
    "Kubernetes active 1/5",
    "Ready pending 1/5",
  ]);
});

Deno.test("scaling to 500 machines counts those of the request, ready or not yet allocated", () => {
  const labels = { [LABEL_MACHINE_SET]: "s" };
  const added = Array.from({ length: 490 }, (_, index) => {
    const created = at(5_000 + Math.floor(index / 10));
    return machineOf(`n${index}`, index < 200 ? "ready" : Stage.BOOTING, {}, { created, labels });
  });
  const set = resourceOf(MachineSet, "s", { machineAllocation: { machineCount: 497 } });
  const [scaling] = listOperations(factsOf([...RUNNING, set, ...added.flat()]));
  deepStrictEqual([scaling?.title, scaling?.summary, scaling?.startedMs, scaling?.detail], [
    "Adding machines",
    "200 of 497 machines ready",
    5_000_000,
    "waiting for 7 more machines",
  ]);
  strictEqual(stepLines(scaling).at(-1), "Ready pending 200/497");
});

Deno.test("a scale-down adds no machine, although the cluster's status has the old size", () => {
  const operations = listOperations(factsOf([
    ...RUNNING,
    ...machineOf("w2", "ready", {}, { phase: "tearingDown" }),
    resourceOf(ClusterStatus, "prod", { machines: { requested: 4 } }),
  ]));
  deepStrictEqual(operations.map(({ title }) => title), ["Removing machines"]);
});

Deno.test("a removal and a deletion follow the stored step of each machine", () => {
  const leaving = (id: string, removalStep = RemovalStep.NONE) => [
    resourceOf(MachineSetNode, id, {}, { phase: "tearingDown", version: 2, updated: at(7_000) }),
    resourceOf(ClusterMachineStatus, id, { ready: true, configUpToDate: true, removalStep }),
  ];
  const all = [
    ...RUNNING,
    ...leaving("cp3", RemovalStep.ETCD),
    ...leaving("w2", RemovalStep.RESET),
    ...leaving("w3"),
  ];
  const [removal, ...others] = listOperations(factsOf(all));
  deepStrictEqual([removal?.summary, removal?.startedMs, others], [
    "3 machines remaining",
    7e6,
    [],
  ]);
  deepStrictEqual(machineLines(removal), [
    "host-cp3 active Leaving etcd",
    "host-w2 active Wiping",
    "host-w3 waiting Draining",
  ]);
  const task = resourceOf(OngoingTask, "t", { details: { case: "destroy", value: {} } }, {
    created: at(6_000),
  });
  const [deletion] = listOperations(factsOf([...all, task], { phase: "tearingDown" }));
  deepStrictEqual([deletion?.title, deletion?.summary, deletion?.startedMs], [
    "Deleting the cluster",
    "6 machines remaining",
    6e6,
  ]);
});

function kubernetesOf(rollout: object, phases?: RolloutInit["machines"]) {
  const change = { kind: Kind.KUBERNETES, revision: "1.35.0" };
  return [
    ...phases ? recordsOf({ spec: { change }, machines: phases }) : [],
    resourceOf(KubernetesUpgradeStatus, "prod", { phase: Kubernetes.Upgrading }),
    resourceOf(KubernetesRollout, "prod", { version: "1.34.1", target: "1.35.0", ...rollout }),
  ];
}

Deno.test("a Talos upgrade has its own count, and the Kubernetes upgrade is queued", () => {
  const upgrade = (id: string, standing: UpgradeState, more = {}) =>
    resourceOf(MachineUpgrade, id, { standing, target: { version: "1.13.9" }, ...more });
  const [talos, kubernetes] = listOperations(factsOf([
    ...RUNNING,
    ...["w2", "w3"].flatMap((id) => machineOf(id, "ready")),
    ...kubernetesOf({}),
    resourceOf(TalosUpgradeStatus, "prod", { phase: Talos.Upgrading }),
    ...recordsOf({
      spec: { change: { kind: Kind.TALOS } },
      machines: {
        cp1: Phase.PASSED,
        cp2: Phase.APPLYING,
        w1: Phase.QUEUED,
        w2: { isSkipped: true },
        w3: Phase.FAILED,
      },
    }),
    upgrade("cp1", UpgradeState.CURRENT),
    upgrade("cp2", UpgradeState.UPGRADING, { step: Step.RETURN }),
    upgrade("w1", UpgradeState.DUE),
    upgrade("w2", UpgradeState.LOCKED),
    upgrade("w3", UpgradeState.FAILED, { failure: "it booted the old system" }),
  ]));
  deepStrictEqual(machineLines(talos), [
    "host-cp1 done",
    "host-cp2 active Rebooting",
    "host-w1 waiting Draining",
    "host-w2 skipped",
    "host-w3 failed Health check",
  ]);
  strictEqual(talos?.summary, "1 of 5 machines upgraded");
  strictEqual(stepLines(talos).at(-1), "Ready pending 1/5");
  strictEqual(kubernetes?.summary, "starts after the Talos upgrade");
  deepStrictEqual(stepLines(kubernetes).filter((line) => !line.includes("pending")), []);
});

Deno.test("a Kubernetes upgrade moves through its components, and a rollback reverses them", () => {
  const [checking] = listOperations(factsOf([...RUNNING, ...kubernetesOf({})]));
  strictEqual(stepLines(checking)[0], "Pre-checks active 0/3");
  const components = {
    "kube-apiserver": { version: "1.35.0" },
    "kube-controller-manager": { version: "1.34.1", machines: { cp1: "1.35.0" } },
  };
  const step = { machine: "cp1", component: "kube-controller-manager" };
  const [upgrade] = listOperations(
    factsOf([
      ...RUNNING,
      ...kubernetesOf({ components, step }, {
        cp1: Phase.APPLYING,
        cp2: Phase.QUEUED,
        w1: Phase.QUEUED,
      }),
    ]),
  );
  deepStrictEqual(stepLines(upgrade).slice(0, 4), [
    "Pre-checks done 3/3",
    "API server done 2/2",
    "Controllers active 0/2",
    "Kubelet pending 0/3",
  ]);
  const [rollback] = listOperations(factsOf([
    ...RUNNING,
    ...kubernetesOf({
      version: "1.35.0",
      isReverting: true,
      components: { "kube-apiserver": { version: "1.35.0", machines: { cp2: "1.36.0" } } },
    }, { cp1: Phase.UNCHANGED, cp2: Phase.QUEUED, w1: Phase.UNCHANGED }),
  ]));
  strictEqual(rollback?.title, "Rolling Kubernetes back to 1.35.0");
  deepStrictEqual(machineLines(rollback), [
    "host-cp1 done",
    "host-cp2 waiting API server",
    "host-w1 done",
  ]);
});

Deno.test("a machine that fails the health gate in a Kubernetes upgrade is failed, not verifying", () => {
  const step = { machine: "w1", component: "kubelet" };
  const [upgrade] = listOperations(
    factsOf([...RUNNING, ...kubernetesOf({ step }, { w1: Phase.FAILED })]),
  );
  strictEqual(upgrade?.machines.find(({ id }) => id === "w1")?.phase, "failed");
});

Deno.test("a failed upgrade names the failure of the health gate, and not its last activity", () => {
  const summary = "pod shop/web-1 is not ready";
  const observation = resourceOf(MachineObservation, "w1", { failure: { summary } });
  const talos = [
    resourceOf(TalosUpgradeStatus, "prod", { phase: Talos.Upgrading }),
    resourceOf(MachineUpgrade, "w1", {
      standing: UpgradeState.DUE,
      status: "waiting for the health gate",
    }),
    ...recordsOf({ spec: { change: { kind: Kind.TALOS } }, machines: { w1: Phase.FAILED } }),
  ];
  const step = { machine: "w1", component: "kubelet" };
  for (const resources of [talos, kubernetesOf({ step }, { w1: Phase.FAILED })]) {
    const [upgrade] = listOperations(factsOf([...RUNNING, ...resources, observation]));
    strictEqual(upgrade?.machines.find(({ id }) => id === "w1")?.text, summary);
  }
});

Deno.test("a Kubernetes upgrade stays at its last step until the manifests are applied", () => {
  const stepsWith = (annotations: Record<string, string>) =>
    stepLines(
      listOperations(
        factsOf([resourceOf(KubernetesUpgradeStatus, "prod", {}, { annotations })]),
      )[0],
    );
  deepStrictEqual(stepsWith({}), []);
  deepStrictEqual(stepsWith({ [ANNOTATION_MANIFEST_STEP]: "pending" }).slice(-2), [
    "Kubelet done 0/0",
    "Manifests active 0/0",
  ]);
});

Deno.test("a restore lists the control planes, and ends with its last phase", () => {
  const during = (phase: Restore) =>
    listOperations(factsOf([
      ...RUNNING,
      ...machineOf("cp3", "ready", HEALTHY),
      resourceOf(EtcdRecoveryStatus, "prod", {
        phase,
        first: "cp3",
        stale: ["cp2"],
        without: ["cp2"],
      }),
    ]))[0];
  deepStrictEqual(machineLines(during(Restore.RESTORING)), [
    "host-cp1 waiting Restoring",
    "host-cp2 skipped",
    "host-cp3 active Restoring",
  ]);
  strictEqual(during(Restore.JOINING)?.summary, "1 of 3 machines restored");
  strictEqual(stepLines(during(Restore.JOINING))[1], "Wiping done 2/3");
  deepStrictEqual(
    [Restore.NONE, Restore.DONE, Restore.ABANDONED].flatMap((one) => during(one) ?? []),
    [],
  );
});

Deno.test("a CA rotation moves all machines through each step together", () => {
  const spec = { phase: Rotation.ROTATE, component: Component.TALOS_CA };
  const [rotation] = listOperations(
    factsOf([...RUNNING, resourceOf(ClusterSecretsRotationStatus, "prod", spec)]),
  );
  strictEqual(rotation?.title, "Rotating the Talos CA");
  strictEqual(rotation.summary, "switching to the new CA on 3 machines");
  deepStrictEqual(stepLines(rotation).slice(0, 2), [
    "Trust new CA done 3/3",
    "Switch to new CA active 0/3",
  ]);
});
