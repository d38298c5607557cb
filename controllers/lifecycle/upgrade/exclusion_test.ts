// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests what blocks upgrades and CA rotations, and that they start once the blocker is gone.

import { match, ok, strictEqual } from "node:assert/strict";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Harness, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterSecretsRotationStatus,
  RotateTalosCA,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { TalosUpgradeStatus, UpgradeRollout } from "../../../resources/talos/talos_version.ts";
import { clusterSecretsController } from "../../clusters/cluster_secrets.ts";
import { kubernetesRolloutController } from "../../kubernetes/upgrade/rollout.ts";
import { clusterSecretsRotationStatusController } from "../rotation/cluster_secrets_rotation_status.ts";
import { secretRotationController } from "../rotation/secret_rotation.ts";
import { upgradeRolloutController } from "./upgrade_rollout.ts";

const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
const clock = systemClock;
const unasked = () => Promise.reject(new Error("There are no machines"));
const talos = { etcdStatus: unasked, readComponents: unasked };
const kubernetes = {
  list: unasked,
  getFromService: unasked,
  health: unasked,
  readNodeEvidence: unasked,
};

function rival<T extends ResourceType>(name: string, type: T, spec: SpecInit<T>, words: RegExp) {
  return { name, type, words, begin: (harness: Harness) => harness.create(type, "c", spec) };
}

const HALF_WAY = {
  version: "1.34.1",
  target: "1.35.0",
  components: { "kube-apiserver": { version: "1.34.1", machines: { b: "1.35.0" } } },
};
const RESTORE = rival("a restore", EtcdRecoveryStatus, { phase: Recovery.SAVING }, /restored/);
const PAUSE = rival("a pause", ClusterMaintenance, { pause: {} }, /paused/);
const WINDOW = rival("its window", ClusterMaintenance, {
  windows: [{ cron: "0 0 29 2 *", duration: "1m" }],
}, /window/);
const ROTATION = rival("a rotation", ClusterSecretsRotationStatus, { phase: 1 }, /rotation/);
const TALOS = rival(
  "Talos",
  TalosUpgradeStatus,
  { lastUpgradeVersion: "1.12.0" },
  /the Talos upgrade/,
);
const STEP = rival("a step of Kubernetes", KubernetesRollout, {
  ...HALF_WAY,
  step: { machine: "b" },
}, /Kubernetes upgrade/);
const GAP = rival(
  "Kubernetes between two steps",
  KubernetesRollout,
  HALF_WAY,
  /Kubernetes upgrade/,
);

async function start(...controllers: [Controller, ...Controller[]]): Promise<Harness> {
  const harness = startHarness(...controllers);
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  return harness;
}

function createCluster(harness: Harness): Promise<void> {
  return harness.create(Cluster, "c", { talosVersion: "1.13.0", kubernetesVersion: "1.35.0" });
}

for (const { name, type, words, begin } of [RESTORE, ROTATION, STEP]) {
  Deno.test(`an upgrade of Talos waits for ${name}`, async () => {
    await using harness = await start(
      upgradeRolloutController({ clock, talos }),
    );
    const rollout = async () => {
      await harness.settled();
      return (await harness.eventually(UpgradeRollout, "c")).spec;
    };
    for (const id of "abc") {
      await harness.create(MachineUpgrade, id, {
        standing: UpgradeState.DUE,
        target: { version: "1.13.0" },
      }, { labels });
    }
    await begin(harness);
    await createCluster(harness);
    strictEqual((await rollout()).admitted.join(), "");
    match((await rollout()).heldBy, words);
    await harness.destroy(type, "c");
    strictEqual((await rollout()).admitted.join(), "a/0/1.13.0");
  });
}

for (const { name, type, words, begin } of [RESTORE, PAUSE, WINDOW, ROTATION, TALOS]) {
  Deno.test(`an upgrade of Kubernetes waits for ${name}`, async () => {
    await using harness = await start(kubernetesRolloutController({
      clock,
      watches: { look: () => ({ nodes: [], pods: [] }) },
      talos,
      kubernetes,
    }));
    await harness.create(ClusterMachine, "a", { kubernetesVersion: "1.34.1" }, { labels });
    await begin(harness);
    await createCluster(harness);
    await harness.settled();
    await harness.update(KubernetesRollout, "c", {
      version: "1.34.1",
      target: "1.35.0",
      preparation: {},
    });
    await harness.restart();
    await harness.settled();
    match((await harness.find(KubernetesRollout, "c"))?.spec.reason ?? "", words);
    await harness.destroy(type, "c");
    // This is the last check before a step.
    await harness.eventually(
      KubernetesRollout,
      "c",
      ({ spec }) => match(spec.reason, /a is leaving/),
    );
  });
}

for (const { name, type, words, begin } of [RESTORE, PAUSE, WINDOW, TALOS, STEP, GAP]) {
  Deno.test(`a rotation waits for ${name}`, async () => {
    await using harness = await start(
      clusterSecretsController({ clock }),
      clusterSecretsRotationStatusController(),
      secretRotationController({
        clock,
        visit: unasked,
        kubernetes: { health: unasked },
        teardown: { tearDown: unasked },
      }),
    );
    await begin(harness);
    await createCluster(harness);
    await harness.settled();
    await harness.create(RotateTalosCA, "c", {});
    await harness.settled();
    const shown = await harness.find(ClusterSecretsRotationStatus, "c");
    strictEqual(shown?.spec.phase, 0);
    match(shown.spec.step, words);
    await harness.destroy(type, "c");
    await harness.eventually(
      SecretRotation,
      "c",
      ({ spec }) => ok(spec.started.os),
    );
  });
}
