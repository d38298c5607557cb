// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { startHarness } from "../../lib/cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion, ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterDestroyStatus, ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { MachineSetDestroyStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ANNOTATION_MAY_LEAVE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { clusterConfigVersionController } from "./cluster_config_version.ts";
import { clusterMachineController } from "./cluster_machine.ts";
import { clusterSecretsController } from "./cluster_secrets.ts";
import { clusterStatusController } from "./cluster_status.ts";
import {
  clusterDestroyStatusController,
  machineSetDestroyStatusController,
} from "./destroy_statuses.ts";
import { machineSetStatusController } from "./machine_set_status.ts";
import type { ClusterTeardownPort } from "../shared/teardown_port.ts";

const CLUSTER = "c";
const SET = "c-control-planes";
const NODE = "1d4f0c6e-0000-4000-8000-000000000001";
const LABELS = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };

/** A finalizer of a part that is not under test: the reset of a machine. */
const RESET = "test.Reset";

const USER_TYPES: readonly ResourceType[] = [
  Cluster,
  MachineSet,
  MachineSetNode,
  ConfigPatch,
  ClusterMaintenance,
  NodeForceDestroyRequest,
];

function startClusterHarness(nowMs = Date.now) {
  const teardown: ClusterTeardownPort = {
    releaseName: () => Promise.resolve(),
    tearDown: async (type, ids) => {
      for (const id of ids) {
        if (await harness.find(type, id) !== undefined) await harness.teardown(type, id);
      }
    },
  };
  const harness = startHarness(
    clusterConfigVersionController(),
    clusterSecretsController({
      clock: { nowMs: () => Date.now(), sleep: () => Promise.resolve() },
    }),
    clusterMachineController({ teardown, clock: { nowMs } }),
    machineSetStatusController({ teardown }),
    clusterStatusController({ teardown }),
    clusterDestroyStatusController(),
    machineSetDestroyStatusController(),
    { destroys: USER_TYPES },
  );
  return harness;
}

type ClusterHarness = ReturnType<typeof startClusterHarness>;

async function createCluster(harness: ClusterHarness): Promise<void> {
  // Use a version contract without an RSA key, which takes seconds to generate.
  await harness.create(OfferedTalosVersion, "1.6.0", { version: "1.6.0" });
  await harness.create(Machine, NODE, { managementAddress: "fdae::2", connected: true });
  await harness.create(Cluster, CLUSTER, { talosVersion: "1.6.0", kubernetesVersion: "1.29.0" });
  await harness.create(MachineSet, SET, {}, { labels: LABELS });
  await harness.create(MachineSetNode, NODE, {}, {
    labels: { ...LABELS, [LABEL_MACHINE_SET]: SET },
  });
  await harness.create(ConfigPatch, "200-c", { data: "a: 1" }, {
    labels: { [LABEL_CLUSTER]: CLUSTER },
  });
  await harness.eventually(ClusterMachine, NODE, () => {});
  await harness.eventually(ClusterSecret, CLUSTER, () => {});
}

/** Adds or removes the finalizer that keeps a ClusterMachine. */
async function holdMachine(harness: ClusterHarness, finalizers: readonly string[]): Promise<void> {
  // A concurrent write by a controller would cause a version conflict.
  await harness.settled();
  const state = await harness.state();
  const stored = await state.get({ namespace: "default", type: ClusterMachine.type, id: NODE });
  const others = stored.metadata.finalizers.filter((name) => name !== RESET);
  await state.update({
    metadata: { ...stored.metadata, finalizers: [...others, ...finalizers] },
    protoSpec: stored.protoSpec,
    yamlSpec: "",
  }, { owner: stored.metadata.owner });
}

Deno.test("a cluster is deleted nodes first, and keeps its secrets until they are reset", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await holdMachine(harness, [RESET]);

  await harness.teardown(Cluster, CLUSTER);
  await harness.eventually(
    ClusterMachine,
    NODE,
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
  // The machine is not reset yet: everything that a reset needs is still there.
  strictEqual((await harness.find(ClusterSecret, CLUSTER))?.metadata.phase, "running");
  strictEqual((await harness.find(ClusterConfigVersion, CLUSTER))?.metadata.phase, "running");
  strictEqual((await harness.find(MachineSet, SET))?.metadata.phase, "tearingDown");
  await harness.eventually(
    ClusterStatus,
    CLUSTER,
    ({ spec }) => strictEqual(spec.ready, false),
  );

  await holdMachine(harness, []);
  for (const type of [Cluster, MachineSet, MachineSetNode, ConfigPatch]) {
    const ids: Readonly<Record<string, string>> = {
      [MachineSet.type]: SET,
      [MachineSetNode.type]: NODE,
      [ConfigPatch.type]: "200-c",
    };
    await harness.eventuallyGone(type, ids[type.type] ?? CLUSTER);
  }
  await harness.eventuallyGone(ClusterSecret, CLUSTER);
  await harness.eventuallyGone(ClusterStatus, CLUSTER);
  strictEqual((await harness.find(Machine, NODE))?.metadata.phase, "running");
});

Deno.test("the removal of a cluster goes on after a restart in the middle", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await holdMachine(harness, [RESET]);
  await harness.teardown(Cluster, CLUSTER);
  await harness.eventually(
    ClusterMachine,
    NODE,
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
  await harness.restart();
  await holdMachine(harness, []);
  await harness.eventuallyGone(Cluster, CLUSTER);
  await harness.eventuallyGone(ClusterSecret, CLUSTER);
});

Deno.test("a node of a cluster that is being deleted gets no ClusterMachine", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await holdMachine(harness, [RESET]);
  await harness.teardown(Cluster, CLUSTER);
  const late = "1d4f0c6e-0000-4000-8000-000000000002";
  await harness.create(Machine, late, { managementAddress: "fdae::3", connected: true });
  await harness.create(MachineSetNode, late, {}, {
    labels: { ...LABELS, [LABEL_MACHINE_SET]: SET },
  });
  await harness.eventuallyGone(MachineSetNode, late);
  strictEqual(await harness.find(ClusterMachine, late), undefined);
  await holdMachine(harness, []);
  await harness.eventuallyGone(Cluster, CLUSTER);
});

Deno.test("the secrets of a cluster stay the same over restarts", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  const before = (await harness.eventually(ClusterSecret, CLUSTER)).spec.data;
  await harness.restart();
  await harness.update(Cluster, CLUSTER, { talosVersion: "1.6.0", kubernetesVersion: "1.30.0" });
  await harness.settled();
  strictEqual(
    (await harness.find(ClusterSecret, CLUSTER))?.spec.data.toHex(),
    before.toHex(),
  );
});

Deno.test("a forced removal is not forced again when the machine comes back", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await harness.create(NodeForceDestroyRequest, NODE, {});
  await harness.teardown(MachineSetNode, NODE);
  await harness.eventuallyGone(MachineSetNode, NODE);
  await harness.eventuallyGone(NodeForceDestroyRequest, NODE);
});

Deno.test("the release of a staying machine lasts long enough for omnictl, and then expires", async () => {
  let nowMs = Date.now();
  await using harness = startClusterHarness(() => nowMs);
  await createCluster(harness);
  nowMs = Date.now();
  await harness.create(NodeForceDestroyRequest, NODE, {});
  await harness.settled();
  strictEqual((await harness.find(NodeForceDestroyRequest, NODE))?.metadata.phase, "running");
  nowMs += 60_000;
  await harness.restart();
  await harness.eventuallyGone(NodeForceDestroyRequest, NODE);
  strictEqual((await harness.find(ClusterMachine, NODE))?.metadata.phase, "running");
});

Deno.test("a machine whose node is removed stays until its set lets it leave", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await harness.teardown(MachineSetNode, NODE);
  const { reason } = await harness.eventuallyWaits("cluster.ClusterMachineController", NODE);
  match(reason, /waiting to leave/);
  strictEqual((await harness.find(ClusterMachine, NODE))?.metadata.phase, "running");
  await harness.update(MachineSetNode, NODE, {}, { annotations: { [ANNOTATION_MAY_LEAVE]: "" } });
  await harness.eventuallyGone(MachineSetNode, NODE);
});

Deno.test("a cluster deletion names the machine that blocks it, and leaves nothing behind", async () => {
  await using harness = startClusterHarness();
  await createCluster(harness);
  await harness.create(ClusterMaintenance, CLUSTER, {});
  await harness.create(ClusterMaintenance, "other", {}, { labels: LABELS });
  await harness.create(MachineSetNode, "lost", {}, {
    labels: { ...LABELS, [LABEL_MACHINE_SET]: "gone" },
  });
  await harness.create(ClusterMachineStatus, NODE, {}, {
    labels: { ...LABELS, [LABEL_MACHINE_SET]: SET },
  });
  await holdMachine(harness, [RESET]);
  await harness.teardown(Cluster, CLUSTER);
  const statuses = [[ClusterDestroyStatus, CLUSTER], [MachineSetDestroyStatus, SET]] as const;
  for (const [type, id] of statuses) {
    match(
      (await harness.eventually(type, id)).spec.phase,
      /1 machine; not connected: 1d4f.*release c"/,
    );
  }
  await holdMachine(harness, []);
  for (const [type, id] of statuses) await harness.eventuallyGone(type, id);
  strictEqual(await harness.find(MachineSetNode, "lost"), undefined);
  strictEqual(
    (await harness.list(ClusterMaintenance)).map(({ metadata }) => metadata.id).join(),
    "other",
  );
});
