// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with one cluster of emulated machines, for the tests of the health gate. @module */

import { instantMs } from "../../lib/cosi/resource.ts";
import { findResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { errorOf } from "../../resources/config/health_gate_failure.ts";
import { ConfigVerification } from "../../resources/config/config_verification.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";

export const DEADLINE_MS = 180_000;
/** The name of the cluster. */
export const CLUSTER = "one";
/** A healthy machine of the lab passes the health gate in less time. */
const STOPPED_MS = 10_000;
const ROLES = { "control-planes": LABEL_CONTROL_PLANE_ROLE, "workers": LABEL_WORKER_ROLE };

type SetName = keyof typeof ROLES;

/** A server with a cluster that has no machines yet. */
export async function startEmptyCluster(
  cleanup: AsyncDisposableStack,
  talosVersion = TALOS_VERSION,
) {
  const { server, state, world, startMachine } = await startSite(cleanup, 0, {
    machine: { talosVersion: `v${talosVersion}` },
  });
  const spec = { talosVersion, kubernetesVersion: "1.34.1" };
  await putResource(state, Cluster, { id: CLUSTER, spec });
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  let added = 0;
  return {
    server,
    world,
    add: async (set: SetName, options: Partial<MachineOptions> = {}) => {
      // A probe finds a machine by its address, so each needs its own.
      const machine = startMachine({
        hardware: hardwareOf(crypto.randomUUID(), ++added),
        ...options,
      });
      const [id, labels] = [`${CLUSTER}-${set}`, { [LABEL_CLUSTER]: CLUSTER, [ROLES[set]]: "" }];
      if (await findResource(state, MachineSet, id) === undefined) {
        await putResource(state, MachineSet, {
          id,
          labels,
          spec: { updateStrategy: Strategy.Rolling },
        });
      }
      await putResource(state, MachineSetNode, {
        id: machine.uuid,
        spec: {},
        labels: { ...labels, [LABEL_MACHINE_SET]: id },
      });
      return machine;
    },
    patch: (id: string, data: string, set?: SetName) =>
      putResource(state, ConfigPatch, {
        id,
        spec: { data },
        labels: {
          [LABEL_CLUSTER]: CLUSTER,
          ...(set && { [LABEL_MACHINE_SET]: `${CLUSTER}-${set}` }),
        },
      }),
    revert: (id: string) => removeResource(state, ConfigPatch, id),
    /** Waits until the set's canary stays unhealthy, and returns its UUID and what it reports. */
    stopped: async (set: SetName, finding: RegExp) => {
      let reason = "";
      await within(DEADLINE_MS, `the rollout of the ${set} reports ${finding}`, async () => {
        const [slot] =
          (await findResource(state, MachineSetSlots, `${CLUSTER}-${set}`))?.spec.slots ?? [];
        if (slot === undefined || Date.now() - instantMs(slot.since) < STOPPED_MS) return false;
        const wait = (await listResources(state, ControllerWait)).find(({ spec }) =>
          spec.itemId === slot.machine && spec.code.startsWith("HealthGate")
        );
        const verification = await findResource(state, ConfigVerification, slot.machine);
        reason = `${slot.machine}: ${wait?.spec.reason}; ${verification?.spec.reason}`;
        return wait !== undefined && finding.test(reason);
      });
      return reason;
    },
    /** Waits until a machine of the set has its earlier patches back, after such a failure. */
    rolledBack: (set: SetName, finding: RegExp) =>
      within(DEADLINE_MS, `a patch of the ${set} is rolled back for ${finding}`, async () => {
        const rollbacks = await listResources(state, ConfigRollback);
        return rollbacks.some(({ metadata: { labels }, spec: { isComplete, failure } }) =>
          labels[LABEL_MACHINE_SET] === `${CLUSTER}-${set}` && isComplete &&
          finding.test(`${failure?.summary}: ${failure && errorOf(failure)}`)
        );
      }),
    /** A pause also holds rollbacks. */
    setPaused: (isPaused: boolean) =>
      putResource(state, ClusterMaintenance, {
        id: CLUSTER,
        spec: { controlPlaneWatch: "0s", ...isPaused && { pause: {} } },
      }),
    /** Waits until the condition holds and no rollout is left. */
    settled: (holds: () => boolean) =>
      within(DEADLINE_MS, "the rollout has ended", async () => {
        if (!holds()) return false;
        const statuses = await listResources(state, ClusterMachineStatus);
        const slots = await listResources(state, MachineSetSlots);
        return statuses.every(({ spec }) => spec.configUpToDate) &&
          slots.every(({ spec }) => spec.slots.length === 0);
      }),
  };
}

export function has(text: string): (machine: EmulatedMachine) => boolean {
  return ({ config }) => config?.includes(text) ?? false;
}

export function servesApi(machine: EmulatedMachine): boolean {
  return machine.view().servingPods.includes("kube-apiserver");
}
