// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the machines of a cluster that are upgraded next: control planes one at a time with the
 * etcd leader last, then workers by the strategy of their machine sets. A failure stops the
 * upgrade.
 *
 * This file decides only the order. Rollout slots and the disruption budget limit how many
 * machines are down at once.
 *
 * @module
 */

import { about, type Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { WaitKind } from "../../../proto/gen/batuta/rollout_pb.ts";
import { TWO_CONTROL_PLANES } from "../../../resources/cluster/version_change.ts";
import { LABEL_CONTROL_PLANE_ROLE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { isPending, type MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { listed } from "../../shared/listed.ts";
import { upgradeLimitOf } from "../../rollout/scheduling/parallelism.ts";
import { admitWorkers, type UpgradeLimits } from "../../rollout/scheduling/upgrade_admission.ts";
type Upgrade = Resource<typeof MachineUpgrade>;

/** The inputs of the upgrade order. */
export interface OrderFacts extends UpgradeLimits {
  readonly version: string;
  readonly machines: readonly Upgrade[];
  /** The cluster is rolling back to its previous version, which only a failure can block. */
  readonly isReverting: boolean;
  /** A control plane is being removed or replaced, so their number is about to change. */
  readonly isControlPlaneChanging?: boolean;
  /** The machine that is the etcd leader, if known. */
  readonly leader?: string | undefined;
  /** The machines that would get no slot now. Those that a pause exempts go before them. */
  readonly heldMachines?: ReadonlySet<string>;
  /** The failed machines that are rolled back in spite of a hold. They wait for no control plane. */
  readonly undoing?: readonly string[];
  /** The machines that are down and use up the budget. */
  readonly unavailable?: readonly string[];
}

/** The machines that may start, or why none may. Both are empty while machines are upgrading. */
export interface Order {
  readonly next: readonly Upgrade[];
  readonly reason?: Reason;
  readonly hasFailed?: boolean;
  readonly wait?: WaitKind;
}

/** Whether a machine is a control plane. */
export function hasEtcd({ metadata }: Upgrade): boolean {
  return LABEL_CONTROL_PLANE_ROLE in metadata.labels;
}

function inPhase(machines: readonly Upgrade[], wanted: UpgradeState): Upgrade[] {
  return machines.filter(({ spec }) => spec.standing === wanted);
}

/** The machines whose upgrade to a version needs an operator. */
export function listFailed(machines: readonly Upgrade[], version: string): Upgrade[] {
  return machines.filter(({ spec }) =>
    isPending(spec) && spec.target?.version === version && (spec.failure || spec.error) !== ""
  );
}

function held(reason: Reason, wait = WaitKind.NONE): Order {
  return { next: [], reason, wait };
}

/** Selects the machines that are upgraded next. */
export function orderUpgrades(facts: OrderFacts): Order {
  const { version, machines, isReverting } = facts;
  const pending = machines.filter(({ spec }) => isPending(spec, version));
  const unchecked = pending.filter(({ spec }) =>
    spec.standing === UpgradeState.CHECKING ||
    spec.step === Step.NONE && spec.target?.version !== version
  );
  if (unchecked.length > 0) {
    return held(
      UpgradeReason.WaitingForUpgradeOrder("the images of the machines are being checked"),
    );
  }
  const stopped = listFailed(machines, version).filter(({ spec }) =>
    !isReverting || spec.standing !== UpgradeState.UNFIT
  );
  // A machine that is DUE and has an error failed to pull its image, and keeps retrying.
  const pulling = inPhase(stopped, UpgradeState.DUE);
  if (pulling.length < stopped.length) {
    const reason = UpgradeReason.TalosUpgradeFailed(
      `the upgrade has stopped at ${listed(stopped)}`,
    );
    const ids = stopped.map(({ metadata }) => metadata.id);
    return { ...held(about(reason, ids), WaitKind.FAILED), hasFailed: true };
  }
  const controlPlanes = pending.filter(hasEtcd);
  const isMoving = controlPlanes.some(({ spec }) =>
    spec.standing === UpgradeState.DUE || spec.standing === UpgradeState.UPGRADING
  );
  const order = (isReverting ? isMoving : controlPlanes.length > 0)
    ? nextControlPlane(controlPlanes, facts)
    : nextWorkers(pending.filter((machine) => !hasEtcd(machine)), facts);
  // The control planes would wait forever for a worker that needs this version to recover.
  const blocking = dueOf(pending).filter((machine) =>
    machine.spec.ill && !hasEtcd(machine) && facts.unavailable?.includes(machine.metadata.id)
  );
  const undoing = dueOf(pending).filter((each) =>
    !hasEtcd(each) && facts.undoing?.includes(each.metadata.id)
  );
  const next = [...new Set([...order.next, ...blocking, ...undoing])];
  return { ...order, next: next.filter((each) => pulling.length === 0 || pulling.includes(each)) };
}

/** The machines that will probably start after those that are being upgraded now. */
export function listUpNext(
  { version, machines, sets }: Omit<OrderFacts, "isReverting">,
): Upgrade[] {
  const pending = machines.filter(({ spec }) => isPending(spec, version));
  if (inPhase(pending, UpgradeState.UPGRADING).length === 0) return [];
  const due = dueOf(pending);
  // Any of them may be next, because the etcd leader goes last.
  if (due.some(hasEtcd)) return due.filter(hasEtcd);
  const bySet = Map.groupBy(due, ({ metadata }) => metadata.labels[LABEL_MACHINE_SET]);
  return sets.flatMap((set) => bySet.get(set.metadata.id)?.slice(0, upgradeLimitOf(set)) ?? []);
}

/** Unhealthy machines go first: they cost no capacity, and the upgrade may fix them. */
function dueOf(machines: readonly Upgrade[]): Upgrade[] {
  return inPhase(machines, UpgradeState.DUE).sort((a, b) =>
    Number(b.spec.ill) - Number(a.spec.ill)
  );
}

function nextControlPlane(
  pending: readonly Upgrade[],
  { machines, isReverting, isControlPlaneChanging, leader, heldMachines }: OrderFacts,
): Order {
  if (inPhase(pending, UpgradeState.UPGRADING).length > 0) return { next: [] };
  const due = dueOf(pending);
  const away = inPhase(pending, UpgradeState.AWAY);
  const mayLeaderGo = away.length === 0 || isReverting;
  const isLeader = ({ metadata }: Upgrade): boolean => metadata.id === leader;
  const allowed = [
    ...due.filter((each) => !isLeader(each)),
    ...mayLeaderGo ? due.filter(isLeader) : [],
  ];
  const next = due.find(({ spec }) => spec.ill) ?? heldLast(allowed, heldMachines)[0];
  if (next === undefined) {
    const { TalosUpgradeInProgress, UpgradeWaitsForMachine } = UpgradeReason;
    const lost = away.filter(({ spec }) => spec.reasonCode !== TalosUpgradeInProgress.code);
    return held(
      lost.length === 0
        ? TalosUpgradeInProgress(
          `control planes are upgraded first: waiting for ${listed(away)} to reboot`,
        )
        : about(
          UpgradeWaitsForMachine(
            `control planes are upgraded first: bring ${
              listed(lost)
            } back online, or remove it from the cluster`,
          ),
          lost.map(({ metadata }) => metadata.id),
        ),
      lost.length === 0 ? WaitKind.NONE : WaitKind.BLOCKED,
    );
  }
  const isPair = machines.filter(hasEtcd).length === 2;
  if (!isPair || isReverting || next.spec.ill) return { next: [next] };
  return isControlPlaneChanging
    ? held(
      UpgradeReason.WaitingForUpgradeOrder(
        "one of the two control planes is being removed or replaced first",
      ),
    )
    : held(UpgradeReason.UpgradeNotPossible(TWO_CONTROL_PLANES), WaitKind.FAILED);
}

function nextWorkers(pending: readonly Upgrade[], facts: OrderFacts): Order {
  const bySet = Map.groupBy(dueOf(pending), ({ metadata }) => metadata.labels[LABEL_MACHINE_SET]);
  const order = facts.sets.flatMap(({ metadata }) => bySet.get(metadata.id) ?? []);
  const started = inPhase(pending, UpgradeState.UPGRADING);
  return { next: admitWorkers(heldLast(order, facts.heldMachines), started, facts) };
}

/** A machine whose pull has failed keeps its place, because no other may start before it. */
function heldLast(
  machines: readonly Upgrade[],
  heldMachines: OrderFacts["heldMachines"],
): Upgrade[] {
  const yields = ({ metadata, spec }: Upgrade): boolean =>
    heldMachines?.has(metadata.id) === true && spec.error === "";
  return machines.toSorted((a, b) => Number(yields(a)) - Number(yields(b)));
}
