// SPDX-License-Identifier: AGPL-3.0-or-later

/** A paused cluster whose workers come from a class, with the allocation controller, for tests. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { machineSetNodeController } from "../../../controllers/clusters/allocation/machine_set_node.ts";
import { createNodePort } from "../../../controllers/clusters/allocation/node_port.ts";
import { fakeEtcd } from "../../../controllers/safety/etcd/testing.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../../controllers/safety/evidence/testing.ts";
import { systemClock as clock } from "../../../lib/base/clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { draftOf, listResources, putResource } from "../../../lib/cosi/typed.ts";
import type { ScaleOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { LABEL_CONNECTED, LABEL_READY_TO_USE } from "../../../resources/labels.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MACHINE, WORKER, WORKER_NODE } from "../../api/testing_rules.ts";
import { getNamed } from "../../changes/named.ts";
import { put } from "../../changes/testing.ts";
import type { Operation } from "./operation.ts";
import { refusalOf, startOperations } from "./testing_run.ts";

const SET = "a-workers";

/** The UUID of a machine, which ends in its number. */
export function uuid(number: number): string {
  return MACHINE.slice(0, -1) + number;
}

/** Machines 1 to 3 are ready members, and machine 4 is free. Only `reconcile` runs the controller. */
export async function startPool(annotations: Record<string, string> = {}) {
  const site = await startOperations();
  const { state, policy, admin } = site;
  const sized = (machineCount: number) => ({
    spec: { machineAllocation: { name: "any", machineCount } },
    labels: WORKER,
    annotations,
  });
  const edit = (number: number, change: Partial<Metadata>) => {
    const node = getNamed(state, MachineSetNode, uuid(number));
    return state.update(draftOf(MachineSetNode, { ...node.metadata, ...change }, node));
  };
  const setReady = async (number: number, ready: boolean) => {
    const [id, labels] = [uuid(number), { ...WORKER_NODE, [LABEL_CONNECTED]: "" }];
    await putResource(state, ClusterMachine, { id, spec: {}, labels });
    await putResource(state, ClusterMachineStatus, { id, spec: { ready }, labels });
  };
  /** Returns the size and the machines; `-` marks a removal. */
  const reconcile = async (meanwhile?: () => Promise<unknown>): Promise<string> => {
    const health = { talos: { ...HEALTHY_TALOS, ...fakeEtcd("") }, kubernetes: HEALTHY_KUBERNETES };
    await using harness = startHarness(
      machineSetNodeController({ ...health, nodes: createNodePort(state), clock, settleMs: 0 }),
      { wrap: () => state },
    );
    await harness.settled();
    await meanwhile?.();
    await harness.settled();
    const nodes = listResources(state, MachineSetNode)
      .map(({ metadata: { id, phase } }) => id.slice(-1) + (phase === "running" ? "" : "-"));
    return `${sizeOf(getNamed(state, MachineSet, SET))}: ${nodes.join(" ")}`;
  };
  await putResource(state, Cluster, { id: "a", spec: { talosVersion: "1.12.9" } });
  await putResource(state, ClusterMaintenance, { id: "a", spec: { pause: {} } });
  await putResource(state, MachineClass, { id: "any", spec: { matchLabels: ["rack"] } });
  await putResource(state, MachineSet, { id: SET, ...sized(3) });
  for (const number of [1, 2, 3]) {
    await putResource(state, MachineSetNode, { id: uuid(number), spec: {}, labels: WORKER_NODE });
    await edit(number, { finalizers: ["test"] });
    await setReady(number, true);
  }
  await putResource(state, MachineStatus, {
    id: uuid(4),
    spec: { connected: true, maintenance: true, talosVersion: "v1.12.9" },
    labels: { [LABEL_READY_TO_USE]: "", rack: "" },
  });
  await reconcile();
  return {
    ...site,
    edit,
    setReady,
    reconcile,
    size: (count: number) => put(MachineSet, SET, sized(count)),
    scale: async (value: Omit<MessageInitShape<typeof ScaleOperationSchema>, "$typeName">) =>
      refusalOf(
        await site.run({ operation: { case: "scale", value: { ...value, cluster: "a" } } }),
      ),
    // Membership operations make no call to a machine.
    on: (number: number, dryRun = false) =>
      ({
        state,
        policy,
        clock,
        call: admin.caller,
        verb: "change",
        id: uuid(number),
        cluster: "a",
        dryRun,
      }) as unknown as Operation,
  };
}
