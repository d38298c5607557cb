// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Rolls out a change that needs reboots to a whole cluster, and kills the server midway.

import { ok, strictEqual } from "node:assert/strict";
import type { State } from "../../lib/cosi/state/state.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  createResource,
  listResources,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";

/** Long, because other tests compete for the CPU. */
const DEADLINE_MS = 180_000;
const CLUSTER = "one";

/** A patch that takes effect only after a reboot. */
const REBOOTING_PATCH = `machine:
  udev:
    rules: ['SUBSYSTEM=="drm", MODE="0660"']
`;

async function createSet(
  state: State,
  set: string,
  role: string,
  machines: readonly EmulatedMachine[],
): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [role]: "" };
  await createResource(state, MachineSet, set, { updateStrategy: Strategy.Rolling }, labels);
  for (const { uuid } of machines) {
    await createResource(state, MachineSetNode, uuid, {}, { ...labels, [LABEL_MACHINE_SET]: set });
  }
}

/** Tracks the maximum number of these machines that are down at the same time. */
function watchAbsences(machines: readonly EmulatedMachine[]) {
  const seen = { most: 0, reboots: 0 };
  const look = (): void => {
    const away = machines.filter((machine) => machine.view().stage !== "running");
    seen.most = Math.max(seen.most, away.length);
  };
  const boots = machines.map(({ bootId }) => bootId);
  const stops = machines.map((machine) => machine.onChange(look));
  return {
    seen,
    haveAllRebooted: () => machines.every(({ bootId }, index) => bootId !== boots[index]),
    stop: () => stops.forEach((stop) => stop()),
  };
}

Deno.test("a change that needs reboots takes down one machine per set at a time", async () => {
  await using server = await startServerProcess();
  const { state, kernelArgs } = server;
  const world = createWorld();
  await using cleanup = new AsyncDisposableStack();
  const machines = Array.from({ length: 6 }, () => startMachine({ kernelArgs, world }));
  for (const machine of machines) cleanup.defer(() => machine.close());
  const [controlPlanes, workers] = [machines.slice(0, 3), machines.slice(3)];
  await createResource(state, Cluster, CLUSTER, {
    talosVersion: TALOS_VERSION,
    kubernetesVersion: "1.34.1",
  });
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await createSet(state, `${CLUSTER}-control-planes`, LABEL_CONTROL_PLANE_ROLE, controlPlanes);
  await createSet(state, `${CLUSTER}-workers`, LABEL_WORKER_ROLE, workers);
  const isReady = async (): Promise<boolean> => {
    const statuses = await listResources(state, ClusterMachineStatus);
    const [cluster] = await listResources(state, ClusterStatus);
    return cluster?.spec.ready === true && statuses.length === machines.length &&
      statuses.every(({ spec }) => spec.ready && spec.configUpToDate);
  };
  await within(DEADLINE_MS, "the cluster is ready", isReady);
  await within(
    DEADLINE_MS,
    "all machines run",
    () => machines.every((machine) => machine.view().stage === "running"),
  );

  const watched = [controlPlanes, workers].map(watchAbsences);
  await createResource(state, ConfigPatch, "500-udev", { data: REBOOTING_PATCH }, {
    [LABEL_CLUSTER]: CLUSTER,
  });
  await within(
    DEADLINE_MS,
    "a machine reboots",
    () => machines.some((machine) => machine.view().stage !== "running"),
  );
  await server.end("SIGKILL");
  await server.start();
  await within(
    DEADLINE_MS,
    "all machines have the change",
    async () => watched.every((one) => one.haveAllRebooted()) && await isReady(),
  );
  for (const { seen, stop } of watched) {
    stop();
    strictEqual(seen.most, 1);
  }
  ok(machines.every(({ config }) => config?.includes("SUBSYSTEM")));
});
