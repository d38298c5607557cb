// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes which machines of a cluster are next in its Talos upgrade. They pull their image and
 * request a rollout slot, which the scheduler withholds for a hold or an unhealthy machine.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { messageOf, type Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, many, onDemand, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { disruptionBudgetOf } from "../../../resources/cluster/disruption_budget.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { isPending, MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { findHold, listUndoing } from "../../../resources/maintenance/hold.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import {
  isReverting,
  TalosUpgradeStatus,
  UpgradeRollout,
} from "../../../resources/talos/talos_version.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import { listed } from "../../shared/listed.ts";
import { admissionKeyOf } from "./upgrade_facts.ts";
import { hasEtcd, listUpNext, type Order, orderUpgrades } from "./upgrade_order.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { SlotWait, WaitKind } from "../../../proto/gen/batuta/rollout_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";

const INPUTS = {
  machines: many(MachineUpgrade, LABEL_CLUSTER),
  sets: many(MachineSet, LABEL_CLUSTER),
  nodes: many(MachineSetNode, LABEL_CLUSTER),
  // A set that stops or is blocked changes the status of its waiting machines.
  state: onDemand(MachineSetSlots),
  status: quiet(one(TalosUpgradeStatus)),
  bootstrap: one(ClusterBootstrapStatus),
  holds: CLUSTER_HOLDS,
  rotation: one(ClusterSecretsRotationStatus),
  kubernetes: one(KubernetesRollout),
  disruptions: one(ClusterDisruptions),
  peers: OTHER_TARGETS,
};

type RolloutFacts = FactsOf<typeof INPUTS> & {
  readonly order: Order;
  readonly isReverting: boolean;
  readonly heldMachines: ReadonlySet<string>;
};

/** A pause ends and a maintenance window opens without a watch event, in ms. */
const REORDER_MS = 60_000;

export function upgradeRolloutController(
  { talos, clock }: { readonly talos: Pick<TalosApi, "etcdStatus">; readonly clock: Clock },
): Controller {
  return defineController({
    name: "upgrade.UpgradeRolloutController",
    primary: Cluster,
    inputs: INPUTS,
    output: UpgradeRollout,
    keepsPrimary: false,
    gather: async (cluster, reader, { inputs, signal }) => {
      const version = cluster.spec.talosVersion;
      const facts = {
        ...inputs,
        version,
        heldMachines: listHeld(inputs, clock.nowMs()),
        undoing: listUndoing(inputs.holds, "talos"),
        isReverting: isReverting(version, inputs.status),
        isControlPlaneChanging: inputs.nodes.some(isChangingControlPlane),
        budget: disruptionBudgetOf(settingsOf(cluster.metadata)),
        unavailable: inputs.disruptions?.spec.unavailable ?? [],
      };
      const [next] = orderUpgrades(facts).next;
      const machine = next && hasEtcd(next)
        ? await reader.find(Machine, next.metadata.id)
        : undefined;
      // An unreachable member is not the leader.
      const member = machine &&
        await talos.etcdStatus(await findTarget(machine, reader), { signal }).catch(() =>
          undefined
        );
      const leader = member !== undefined && member.leader === member.memberId
        ? machine?.metadata.id
        : undefined;
      return {
        order: orderUpgrades({ ...facts, leader }),
        isReverting: facts.isReverting,
        heldMachines: facts.heldMachines,
      };
    },
    plan: planUpgradeRollout,
  });
}

function isChangingControlPlane({ metadata }: Resource<typeof MachineSetNode>): boolean {
  const { labels, annotations, phase } = metadata;
  return LABEL_CONTROL_PLANE_ROLE in labels &&
    (phase !== "running" || ANNOTATION_REPLACE in annotations);
}

function listHeld({ machines, holds }: FactsOf<typeof INPUTS>, nowMs: number): Set<string> {
  const due = machines.filter(({ spec }) => spec.standing === UpgradeState.DUE);
  return new Set(
    due.map(({ metadata }) => metadata.id).filter((machine) =>
      findHold(holds, "start", { nowMs, machine, operation: "talos" })
    ),
  );
}

function planUpgradeRollout(
  cluster: Resource<typeof Cluster>,
  facts: RolloutFacts,
): Plan<typeof UpgradeRollout> {
  const { machines, order, sets } = facts;
  const { talosVersion } = cluster.spec;
  if (!machines.some(({ spec }) => isPending(spec, talosVersion))) {
    return { kind: "destroy", reason: "no machine needs a Talos upgrade" };
  }
  const blocker = order.reason ?? whyBusy(facts);
  const admitted = blocker === undefined ? order.next : [];
  const reason = blocker ?? whyNoSlot(facts) ?? whyWaiting(facts);
  const quotas = sets.map(({ metadata: { id } }) =>
    [
      id,
      admitted.filter(({ metadata }) => metadata.labels[LABEL_MACHINE_SET] === id).length,
    ] as const
  );
  return {
    kind: "write",
    spec: {
      machineSetsUpgradeQuota: Object.fromEntries(quotas),
      admitted: admitted.map(admissionKeyOf),
      upNext: blocker ? [] : listUpNext({ ...facts, version: talosVersion }).map(admissionKeyOf),
      hasFailed: order.hasFailed ?? false,
      wait: order.wait ?? (blocker ? WaitKind.BLOCKED : findWait(facts)),
      heldBy: messageOf(reason),
      heldByCode: reason?.code ?? "",
      ...reason?.subjects && { heldBySubjects: [...reason.subjects] },
    },
    ...(facts.holds.maintenance ?? facts.holds.globalPause) && { retryAfterMs: REORDER_MS },
  };
}

/** The worst wait of the machines that are next or have started. */
function findWait(
  { order: { next }, machines, state, disruptions, heldMachines }: RolloutFacts,
): WaitKind {
  const ofSets = next.filter(({ spec }) => spec.slotRequest !== SlotRequest.NONE).map((
    { metadata: { labels } },
  ) => peekResource(state, MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "")?.spec.wait);
  if (ofSets.includes(SlotWait.STOPPED)) return WaitKind.FAILED;
  const isBlocked = ofSets.includes(SlotWait.BLOCKED) ||
    next.some(({ metadata }) => heldMachines.has(metadata.id));
  return Math.max(
    isBlocked ? WaitKind.BLOCKED : WaitKind.NONE,
    ...listStartedWaits({ machines, disruptions }).map(({ kind }) => kind),
  );
}

function listStartedWaits(
  { disruptions, machines }: Pick<RolloutFacts, "disruptions" | "machines">,
) {
  const started = machines.filter(({ spec }) => spec.standing === UpgradeState.UPGRADING);
  return (disruptions?.spec.waits ?? [])
    .filter(({ machine }) => started.some(({ metadata }) => metadata.id === machine));
}

function whyBusy(
  { bootstrap, rotation, kubernetes, machines, order, isReverting, holds }: RolloutFacts,
): Reason | undefined {
  const busy = UpgradeReason.UpgradeWaitsForOtherOperation;
  // The scheduler still assigns slots, because the restore may need a configuration change.
  if (holds.isRestoringEtcd) return busy(BackupReason.EtcdRestoreInProgress().message);
  if (bootstrap?.spec.bootstrapped !== true) return busy("etcd is not bootstrapped yet");
  // Wait while the API server of that control plane may be down, unless that machine is next: it
  // may need the new Talos version.
  const isOtherChanging = machines.some((machine) =>
    machine.metadata.id === kubernetes?.spec.step?.machine && hasEtcd(machine) &&
    !order.next.includes(machine)
  );
  if (isOtherChanging && !isReverting) {
    return busy("a Kubernetes upgrade is updating a control plane");
  }
  return rotation?.spec.phase ? busy("the CA rotation must finish first") : undefined;
}

/** Why the scheduler blocks a machine that is next. The machine reports the reason of its set. */
function whyNoSlot({ order: { next }, machines, heldMachines }: RolloutFacts): Reason | undefined {
  const blocker = next.map(({ spec }) =>
    storedReason(spec.reasonCode, spec.status, spec.reasonSubjects)
  )
    .find(({ severity }) => severity === "blocked");
  if (blocker === undefined) return undefined;
  const exempt = machines.filter(({ metadata, spec }) =>
    spec.standing === UpgradeState.DUE && !heldMachines.has(metadata.id)
  );
  const areNextHeld = next.every(({ metadata }) => heldMachines.has(metadata.id));
  if (blocker.code !== RolloutReason.ClusterPaused.code || !areNextHeld || exempt.length === 0) {
    return blocker;
  }
  const order = `despite the exception for ${listed(exempt)}, ${
    listed(next)
  } must be upgraded first`;
  return { ...blocker, message: `${blocker.message}; ${order}` };
}

/** What blocks a machine that has started, and waits for the disruption budget or a health check. */
function whyWaiting(facts: RolloutFacts): Reason | undefined {
  return listStartedWaits(facts)
    .map((wait) => storedReason(wait.reasonCode, wait.reason, wait.reasonSubjects))
    .find(({ severity }) => severity !== "progress");
}
