// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates a ClusterMachine for each MachineSetNode, and deletes it when the machine may leave.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, one, parent, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import { instantMs, refOf, type Resource } from "../../lib/cosi/resource.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import {
  isTaskActive,
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../resources/machine/maintenance_task.ts";
import { storedReason } from "../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { MachineReason } from "../../resources/reasons/machine.ts";
import { OperationReason } from "../../resources/reasons/operation.ts";
import { UpgradeReason } from "../../resources/reasons/upgrade.ts";
import { kubernetesOfMachine, ROLLOUT_VERSIONS } from "../kubernetes/upgrade/desired_versions.ts";
import type { TeardownPort } from "../shared/teardown_port.ts";
import { whyNotStarted } from "../machines/inventory/static_machine.ts";
import { InfraMachine } from "../../resources/provider/infra_machine.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { MachineRestoreCheck } from "../../resources/backup/restore_check.ts";
import { EARLY_RELEASE_MS, isReleased } from "../../resources/cluster/release.ts";

const INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  machineSet: parent(MachineSet, LABEL_MACHINE_SET),
  machine: one(Machine),
  current: one(ClusterMachine),
  rollout: ROLLOUT_VERSIONS,
  lent: one(InfraMachine),
  task: one(MaintenanceTask),
  taskStatus: one(MaintenanceTaskStatus),
  status: quiet(one(MachineStatus)),
  // A forced removal skips every wait.
  forced: one(NodeForceDestroyRequest),
  allocation: quiet(parent(MachineSetAllocation, LABEL_MACHINE_SET)),
};

/** The inputs of the decision, besides the MachineSetNode. */
export type ClusterMachineFacts = FactsOf<typeof INPUTS> & {
  readonly restoreCheck?: Resource<typeof MachineRestoreCheck> | undefined;
  readonly credentials?: Resource<typeof TalosConfig> | undefined;
};

/** The interval at which a waiting machine refreshes its reason, in ms. */
const REQUEUE_MS = 5_000;

/** Creates the controller. The machine is reset before its MachineSetNode can be destroyed. */
export function clusterMachineController(
  { teardown, clock }: { readonly teardown: TeardownPort; readonly clock: Pick<Clock, "nowMs"> },
): Controller {
  return defineController({
    name: "cluster.ClusterMachineController",
    primary: MachineSetNode,
    inputs: {
      ...INPUTS,
      restoreCheck: one(MachineRestoreCheck),
      credentials: parent(TalosConfig, LABEL_CLUSTER),
    },
    output: ClusterMachine,
    plansTeardown: true,
    gather: () => Promise.resolve({ nowMs: clock.nowMs() }),
    plan: (node, facts): Plan<typeof ClusterMachine, "discardRelease"> => {
      const { forced, current, nowMs } = facts;
      const hasExpired = forced?.metadata.phase === "running" && !isReleased(forced, node, current);
      if (hasExpired && current !== undefined) {
        const { spec, metadata: { labels, annotations } } = current;
        return { kind: "write", spec, labels, annotations, action: "discardRelease" };
      }
      const plan = planClusterMachine(node, facts);
      const isEarly = [forced, node, current].every((each) => each?.metadata.phase === "running");
      if (!isEarly || plan.kind !== "write") return plan;
      // The release of a machine that stays would skip the guards of its next removal.
      const leftMs = EARLY_RELEASE_MS - Math.abs(nowMs - instantMs(forced?.metadata.created));
      return leftMs > 0 ? { ...plan, retryAfterMs: leftMs } : { ...plan, action: "discardRelease" };
    },
    act: ({ metadata: { id } }, _action, { signal }) =>
      teardown.tearDown(NodeForceDestroyRequest, [id], { signal }),
    // A force request applies to one removal only: the machine may join a cluster again.
    finalize: ({ metadata: { id } }, { signal }) =>
      teardown.tearDown(NodeForceDestroyRequest, [id], { signal }),
  });
}

/**
 * The ClusterMachine is deleted at the first irreversible step of its removal, so a cancellation
 * loses no state. If the whole set is being deleted, it is deleted at once.
 */
function planLeaving(
  node: Resource<typeof MachineSetNode>,
  { machineSet, current, forced, allocation }: ClusterMachineFacts,
): Plan<typeof ClusterMachine> {
  const { id, annotations } = node.metadata;
  const needsPermission = machineSet?.metadata.phase === "running" &&
    current?.metadata.phase === "running" && !isReleased(forced, node, current);
  if (!needsPermission || ANNOTATION_MAY_LEAVE in annotations) {
    return { kind: "destroy", reason: "the node is removed" };
  }
  if (ANNOTATION_MAY_DRAIN in annotations) {
    const waiting = ClusterReason.DeletingDependents("its machine");
    const { spec, metadata } = current;
    const marks = { labels: metadata.labels, annotations: metadata.annotations };
    return { kind: "write", spec, ...marks, waiting, blockers: [refOf(ClusterMachine, id)] };
  }
  const { departureReason = "", departureReasonCode = "" } = allocation?.spec ?? {};
  if (departureReason === "") {
    return wait(OperationReason.WaitingToLeave(), { retryAfterMs: REQUEUE_MS / 10 });
  }
  const reason = storedReason(departureReasonCode, departureReason);
  // The message of a stalled removal already names the command.
  const force = reason.severity === "actionRequired"
    ? ""
    : ` ("${sh`batuta ctl machine release ${id}`}" does not wait)`;
  return wait({ ...reason, message: reason.message + force }, { retryAfterMs: REQUEUE_MS });
}

/** Decides whether the machine belongs to the cluster. */
export function planClusterMachine(
  node: Resource<typeof MachineSetNode>,
  facts: ClusterMachineFacts,
): Plan<typeof ClusterMachine> {
  if (node.metadata.phase !== "running") return planLeaving(node, facts);
  const { cluster, machineSet, machine, current, lent, status } = facts;
  const { labels } = node.metadata;
  if (cluster === undefined) {
    return wait(ClusterReason.ParentNotFound("cluster", labels[LABEL_CLUSTER] ?? ""));
  }
  if (machineSet === undefined) {
    return wait(ClusterReason.ParentNotFound("machine set", labels[LABEL_MACHINE_SET] ?? ""));
  }
  if (current === undefined) {
    if (cluster.metadata.phase !== "running") {
      return wait(ClusterReason.ParentBeingDeleted("cluster"));
    }
    if (machineSet.metadata.phase !== "running") {
      return wait(ClusterReason.ParentBeingDeleted("machine set"));
    }
    if (machine === undefined) return wait(MachineReason.MachineNotJoined());
    // The session of a new ClusterMachine takes the credentials that exist at that time.
    if (isImporting(cluster.metadata) && facts.credentials === undefined) {
      return wait(ClusterReason.WaitingForDependency("the cluster's Talos credentials"));
    }
    if (isTaskActive(facts.task, facts.taskStatus)) {
      return wait(UpgradeReason.InstallingTalos("a user's installation or upgrade finishes first"));
    }
    const isRunning = facts.restoreCheck?.spec.cluster === cluster.metadata.id;
    const lag = !isRunning && LABEL_STATIC_MACHINE in machine.metadata.labels &&
      whyNotStarted(node.metadata, lent, status);
    if (lag) return wait(lag, { retryAfterMs: REQUEUE_MS });
  }
  const role = LABEL_CONTROL_PLANE_ROLE in machineSet.metadata.labels
    ? LABEL_CONTROL_PLANE_ROLE
    : LABEL_WORKER_ROLE;
  return {
    kind: "write",
    ...kubernetesOfMachine(
      node.metadata.id,
      role === LABEL_CONTROL_PLANE_ROLE,
      cluster.spec.kubernetesVersion,
      facts,
    ),
    labels: {
      [LABEL_CLUSTER]: cluster.metadata.id,
      [LABEL_MACHINE_SET]: machineSet.metadata.id,
      [role]: "",
    },
  };
}
