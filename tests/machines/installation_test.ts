// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the installation of Talos: the image, the target disk, and failures.

import { match, strictEqual } from "node:assert/strict";
import type { State } from "../../cosi/state/state.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_status.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineInstallation } from "../../resources/machine/machine_installation.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import {
  createResource,
  listResources,
  RECENT_TALOS_VERSION,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";

const CLUSTER = "one";
const SET = "one-control-planes";

/** Long, because other tests compete for the CPU. */
const DEADLINE_MS = 120_000;

async function joinedMachine(
  { kernelArgs, state }: ServerProcess,
  options: Partial<MachineOptions> = {},
): Promise<EmulatedMachine & AsyncDisposable> {
  const machine = startMachine({ kernelArgs, ...options });
  await within(DEADLINE_MS, "the machine is inventoried", async () => {
    const [status] = await listResources(state, MachineStatus);
    return (status?.spec.hardware?.blockdevices.length ?? 0) > 0;
  });
  return Object.assign(machine, { [Symbol.asyncDispose]: () => machine.close() });
}

async function createCluster(state: State, machineId: string, talosVersion: string): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
  await createResource(state, Cluster, CLUSTER, { talosVersion, kubernetesVersion: "1.34.1" });
  await createResource(state, MachineSet, SET, {}, labels);
  await createResource(state, MachineSetNode, machineId, {}, {
    ...labels,
    [LABEL_MACHINE_SET]: SET,
  });
}

async function untilReady(state: State): Promise<void> {
  await within(DEADLINE_MS, "the cluster is ready", async () => {
    const statuses = await listResources(state, ClusterStatus);
    return statuses.some(({ spec }) => spec.ready);
  });
}

async function deleteCluster(state: State, machine: EmulatedMachine): Promise<void> {
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: CLUSTER });
  await within(
    DEADLINE_MS,
    "the machine is in maintenance",
    () => machine.view().stage === "maintenance" && machine.view().address !== "",
  );
}

Deno.test("a failed installation shows the machine's error and is retried", async () => {
  await using server = await startServerProcess();
  const { state, factory } = server;
  await using machine = await joinedMachine(server);
  factory.hasImages = false;
  await createCluster(state, machine.uuid, TALOS_VERSION);
  await within(DEADLINE_MS, "the failure is known", async () => {
    const [installation] = await listResources(state, MachineInstallation);
    return (installation?.spec.failures ?? 0) > 0;
  });
  const [installation] = await listResources(state, MachineInstallation);
  match(installation?.spec.error ?? "", /^install: .*failed to pull image/);
  factory.hasImages = true;
  await untilReady(state);
});

Deno.test("the server installs Talos 1.14, and wipes its etcd volume on removal", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  await using machine = await joinedMachine(server, { talosVersion: `v${RECENT_TALOS_VERSION}` });
  for (let round = 1; round <= 2; round++) {
    // etcd gets a separate partition, which must be empty for the next cluster.
    await createResource(state, ConfigPatch, "500-etcd", {
      data: "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\n" +
        'provisioning: {diskSelector: {match: "system_disk"}, minSize: 1GB}\n',
    }, { [LABEL_CLUSTER]: CLUSTER });
    await createCluster(state, machine.uuid, RECENT_TALOS_VERSION);
    await untilReady(state);
    strictEqual(machine.disk.separateVolumes?.join(), "ETCD");
    await deleteCluster(state, machine);
    strictEqual(machine.disk.etcdMemberId, undefined);
  }
  strictEqual(machine.calls.get("LifecycleService/Install"), 1);
});

Deno.test("a machine is installed on the disk that a patch of a template names", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  const disks = ["vda", "vdb"].map((name) => ({ name, sizeBytes: 5e10, transport: "virtio" }));
  const hardware = hardwareOf("disks", 1, { disks });
  await using machine = await joinedMachine(server, { hardware });
  await createResource(state, ConfigPatch, "400-cm-install-disk", {
    data: "machine:\n  install:\n    disk: /dev/vdb\n",
  }, { [LABEL_CLUSTER]: CLUSTER, [LABEL_CLUSTER_MACHINE]: machine.uuid });
  await createCluster(state, machine.uuid, TALOS_VERSION);
  await untilReady(state);
  strictEqual(machine.installation?.disk, "/dev/vdb");
});
