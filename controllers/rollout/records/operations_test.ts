// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as ObservedPhase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { deepStrictEqual } from "node:assert/strict";
import { RecordedCluster, VERSIONS } from "./testing.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as DisruptionStep,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  SecretRotationSpec_Component as Component,
  SecretRotationSpec_Phase as RotationPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { SecretRotation } from "../../../resources/rotation/rotation.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

const OLD = { version: VERSIONS.talosVersion, schematic: "plain" };
const NEW = { ...OLD, version: "1.14.0" };

function running(image: typeof OLD) {
  return { standing: UpgradeState.CURRENT, installed: image, target: image, rounds: 1 };
}

Deno.test("a Talos upgrade that an earlier release began fails, and its undo is a new rollout", async () => {
  const due = { standing: UpgradeState.DUE, installed: OLD, target: NEW };
  await using cluster = await RecordedCluster.start(["a", "b"], async (cluster) => {
    await cluster.put(Cluster, "c", { ...VERSIONS, talosVersion: NEW.version });
    await cluster.put(TalosUpgradeStatus, "c", { lastUpgradeVersion: OLD.version });
    await cluster.put(MachineUpgrade, "a", running(NEW));
    await cluster.put(MachineUpgrade, "b", due);
  });
  deepStrictEqual([await cluster.phases("a"), await cluster.phases("b")], [["TALOS PASSED"], [
    "TALOS QUEUED",
  ]]);
  await cluster.put(MachineUpgrade, "b", { ...due, failure: "it booted the old system" });
  deepStrictEqual(await cluster.outcomes(), ["TALOS FAILED"]);
  await cluster.put(Cluster, "c", VERSIONS);
  deepStrictEqual(await cluster.outcomes(), ["TALOS SUPERSEDED", "TALOS PROGRESSING"]);
});

Deno.test("an upgrade that waits for the approval of a risk has not failed", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  await cluster.put(Cluster, "c", { ...VERSIONS, talosVersion: NEW.version });
  const unfit = { standing: UpgradeState.UNFIT, installed: OLD, target: NEW, error: "it is held" };
  await cluster.put(MachineUpgrade, "a", { ...unfit, isHeldByRisk: true });
  deepStrictEqual(await cluster.phases("a"), ["TALOS QUEUED"]);
  await cluster.put(MachineUpgrade, "a", unfit);
  deepStrictEqual(await cluster.phases("a"), ["TALOS REJECTED"]);
});

Deno.test("new extensions are one rollout, although the machines' schematics differ", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  for (const id of ["a", "b"]) {
    const target = { ...OLD, schematic: id };
    await cluster.put(MachineUpgrade, id, {
      standing: UpgradeState.UPGRADING,
      step: Step.RECOVER,
      installed: OLD,
      target,
    });
  }
  deepStrictEqual(await cluster.phases("a"), ["IMAGE VERIFYING"]);
  for (const id of ["a", "b"]) {
    await cluster.put(MachineUpgrade, id, running({ ...OLD, schematic: id }));
  }
  deepStrictEqual(await cluster.outcomes(), ["IMAGE SUCCEEDED"]);
});

Deno.test("a machine is queued between the steps of a Kubernetes upgrade", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  await cluster.put(Cluster, "c", { ...VERSIONS, kubernetesVersion: "1.35.0" });
  for (const [kubelet, phase] of [["1.34.0", "QUEUED"], ["1.35.0", "PASSED"]] as const) {
    await cluster.put(ClusterMachine, "a", {
      components: { versions: { "kube-apiserver": "1.35.0", kubelet } },
    });
    await cluster.apply("a");
    deepStrictEqual(await cluster.phases("a"), ["KUBERNETES VERIFYING"]);
    await cluster.pass("a");
    deepStrictEqual(await cluster.phases("a"), [`KUBERNETES ${phase}`]);
  }
  deepStrictEqual(await cluster.outcomes(), ["KUBERNETES SUCCEEDED"]);
});

Deno.test("all steps of a CA rotation are one rollout, and the next rotation is another", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  for (let round = 0; round < 2; round++) {
    await cluster.put(SecretRotation, "c", {
      phase: RotationPhase.ROTATE,
      component: Component.TALOS_CA,
    });
    for (const rotationStep of [RotationStep.ACCEPT, RotationStep.ISSUE, RotationStep.DROP]) {
      await cluster.put(ClusterSecret, "c", { rotationStep });
      await cluster.apply("a");
      deepStrictEqual(await cluster.phases("a"), ["ROTATION VERIFYING"]);
      await cluster.pass("a");
    }
    await cluster.put(SecretRotation, "c", {});
  }
  deepStrictEqual(await cluster.outcomes(), ["ROTATION SUCCEEDED", "ROTATION SUCCEEDED"]);
});

async function reboot(cluster: RecordedCluster, id: string): Promise<void> {
  await cluster.put(MachineDisruption, id, {
    purpose: Purpose.REBOOT,
    step: DisruptionStep.READY,
    reboot: { ticket: id, boot: "before", sent: {} },
  });
  await cluster.remove(DisruptionRequest, id);
  await cluster.remove(MachineDisruption, id);
}

Deno.test("the open reboots of a cluster are one rollout, which a withdrawal ends", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  for (const id of ["a", "b"]) {
    await cluster.put(DisruptionRequest, id, { purpose: Purpose.REBOOT, ticket: id });
  }
  await reboot(cluster, "a");
  deepStrictEqual(await cluster.outcomes(), ["REBOOT PROGRESSING"]);
  await cluster.remove(DisruptionRequest, "b");
  await cluster.put(DisruptionRequest, "b", { purpose: Purpose.REBOOT, ticket: "b" });
  await reboot(cluster, "b");
  deepStrictEqual(await cluster.outcomes(), ["REBOOT SUPERSEDED", "REBOOT SUCCEEDED"]);
});

Deno.test("a reboot does not succeed while a rebooted machine fails a check", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  for (const id of ["a", "b"]) {
    await cluster.put(DisruptionRequest, id, { purpose: Purpose.REBOOT, ticket: id });
  }
  await reboot(cluster, "a");
  const passed = { operation: Operation.REBOOT, phase: ObservedPhase.PASSED };
  await cluster.put(MachineObservation, "a", { ...passed, failedChecks: [{ check: "node" }] });
  await reboot(cluster, "b");
  deepStrictEqual(await cluster.outcomes(), ["REBOOT FAILED"]);
  await cluster.put(MachineObservation, "a", passed);
  deepStrictEqual(await cluster.outcomes(), ["REBOOT SUCCEEDED"]);
});
