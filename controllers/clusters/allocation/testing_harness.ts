// SPDX-License-Identifier: AGPL-3.0-or-later

/** The allocation controller on a state with machines of a class, for tests. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { machineSetNodeController } from "./machine_set_node.ts";
import { createNodePort } from "./node_port.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../safety/evidence/testing.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";

export const NAME = "cluster.MachineSetNodeController";
export const WORKERS = { [LABEL_CLUSTER]: "c", [LABEL_WORKER_ROLE]: "" };
export const PLANES = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
export const IN_SET = { ...WORKERS, [LABEL_MACHINE_SET]: "w" };
export const ALL = { machineAllocation: { name: "class", allocationType: 1 } };

export function sized(machineCount: number) {
  return { machineAllocation: { name: "class", machineCount } };
}

/** A state with free machines of the class; the controller does not run yet. */
export async function prepare(
  machines: readonly string[],
  matchLabels = ["rack"],
): Promise<Harness> {
  const harness = startHarness({ destroys: [MachineSetNode] });
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(MachineClass, "class", { matchLabels });
  for (const id of machines) await addMachine(harness, id);
  return harness;
}

export async function run(harness: Harness, settleMs = 0): Promise<void> {
  const nodes = createNodePort(await harness.state());
  const health = { talos: { ...HEALTHY_TALOS, ...fakeEtcd("") }, kubernetes: HEALTHY_KUBERNETES };
  await harness.restart(
    machineSetNodeController({ ...health, nodes, clock: systemClock, settleMs }),
  );
  await harness.settled();
}

export async function addMachine(
  harness: Harness,
  id: string,
  labels = {},
  spec = {},
): Promise<void> {
  await harness.create(MachineStatus, id, {
    connected: true,
    maintenance: true,
    talosVersion: "v1.12.11",
    ...spec,
  }, { labels: { [LABEL_READY_TO_USE]: "", rack: "4", ...labels } });
}

export async function bringUp(harness: Harness, id: string, ready = true): Promise<void> {
  await harness.create(ClusterMachine, id, {}, { labels: IN_SET });
  await harness.create(ClusterMachineStatus, id, { ready }, {
    labels: { ...IN_SET, [LABEL_CONNECTED]: "" },
  });
}

export async function idsOf(harness: Harness, set = "w"): Promise<string[]> {
  await harness.settled();
  return (await harness.list(MachineSetNode)).map(({ metadata }) => metadata)
    .filter(({ phase, labels }) => phase === "running" && labels[LABEL_MACHINE_SET] === set).map((
      { id },
    ) => id);
}
