// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a change that has failed, or that waits for a person. @module */

import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import {
  RolloutChange_Kind as Kind,
  type RolloutSpec,
  RolloutSpec_Outcome as Outcome,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  commandRemedy,
  type Loss,
  manualRemedy,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { latestRollouts } from "../../../resources/rollout/participants.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import {
  failsAfterRollback,
  hasFailedToJoin,
  listFailingRollouts,
  listSuspectRollouts,
  listWaitingRollouts,
} from "./suspect_changes.ts";
import { approveCommit } from "./held_commits.ts";
import { describeEdit, Edit } from "./owner.ts";
import { isConnected } from "../fleet/row.ts";
import { MAX_COMMANDS, type Situation } from "./situation.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { lossOfRisk } from "../../../resources/reasons/risk_losses.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";

type Change = NonNullable<RolloutSpec["change"]>;

/** The changes that can be undone, by their names in a sentence and in a command. */
const UNDOABLE: Partial<Record<Kind, { readonly noun: string; readonly word?: string }>> = {
  [Kind.PATCH]: { noun: "the change of config patch" },
  [Kind.SETTINGS]: { noun: "the change of the settings" },
  [Kind.IMAGE]: { noun: "the change of the image" },
  [Kind.TALOS]: { noun: "the Talos upgrade", word: "talos" },
  [Kind.KUBERNETES]: { noun: "the Kubernetes upgrade", word: "kubernetes" },
};
const REBOOTS = "; each one that has it reboots";

/** The last rollout of each change, the newest first. */
function listRollouts({ reader, cluster }: Situation): RolloutSpec[] {
  const stored = listResources(reader, Rollout, { [LABEL_CLUSTER]: cluster }).map(({ spec }) =>
    spec
  );
  return [...latestRollouts(stored).values()].filter(({ outcome }) =>
    outcome !== Outcome.SUPERSEDED
  )
    .sort((a, b) => instantMs(b.started) - instantMs(a.started));
}

/** A source that has taken a change over since its start would write it again. */
function findManager(
  { reader, cluster }: Situation,
  { kind, subject }: Change,
): string | undefined {
  const owner = reader.findOwner(cluster);
  if (!owner?.isApplying) return undefined;
  if (UNDOABLE[kind]?.word !== undefined) return owner.manager;
  const patch = kind === Kind.PATCH ? reader.peek(refOf(ConfigPatch, subject)) : undefined;
  return patch && managerOf(patch.metadata);
}

/** The edit that takes a change back, or the approval of the held commit that has it. */
function revert(situation: Situation, change: Change, text: string, loss: Loss): Remedy[] {
  const owner = situation.reader.findOwner(situation.cluster);
  const { talos, kubernetes, patches = [], hasImage } = owner?.reverted ?? {};
  const isCommitted = change.kind === Kind.PATCH
    ? patches.includes(change.subject)
    : change.kind === Kind.IMAGE
    ? hasImage
    : change.revision === (change.kind === Kind.TALOS ? talos : kubernetes);
  const approvals = isCommitted ? approveCommit(situation) : [];
  if (approvals.length > 0) return approvals;
  const [field, earlier] = [UNDOABLE[change.kind]?.word, findLastVersion(situation, change.kind)];
  const edit = !owner?.file
    ? ""
    : field && earlier && earlier !== change.revision
    ? ` ${describeEdit(owner, Edit.version(field, earlier))}`
    : ` The cluster's template is ${owner.file}.`;
  return [manualRemedy(text + edit, "revertCommit", loss)];
}

function undo(situation: Situation, rollouts: readonly RolloutSpec[]): Remedy[] {
  const { cluster } = situation;
  return rollouts.flatMap(({ id, change, cause }) => {
    const names = change && UNDOABLE[change.kind];
    if (change === undefined || names === undefined) return [];
    // These are undone through the write that caused them. The image of a new member has none.
    if ([Kind.SETTINGS, Kind.IMAGE].includes(change.kind) && !cause?.number) return [];
    const noun = change.kind === Kind.PATCH ? `${names.noun} "${change.subject}"` : names.noun;
    const reboots = change.kind === Kind.TALOS || change.kind === Kind.IMAGE;
    const loses = `that change, on every machine${reboots ? REBOOTS : ""}`;
    const loss: Loss = { loss: "change", loses };
    const manager = cause?.manager || findManager(situation, change);
    return manager
      ? revert(situation, change, `Revert ${noun} in ${manager}.`, loss)
      : commandRemedy(`Undo ${noun}.`, ["rollout", "undo", `${cluster}/${names.word ?? id}`], loss);
  }).slice(0, MAX_COMMANDS);
}

/** Undoes the changes that have failed on the machines. No undo reaches a disconnected one. */
export function undoSuspects(situation: Situation): Remedy[] {
  const { reader, isOverdue } = situation;
  const machines = situation.machines.filter(isConnected).slice(0, MAX_COMMANDS);
  const suspects = machines.flatMap(({ id }) => listSuspectRollouts(reader, id))
    .filter(({ change }) => change && UNDOABLE[change.kind]);
  // A patch that has reached a broken machine is no suspect, but may keep it from recovering.
  const records = suspects.length === 0 && isOverdue
    ? machines.flatMap(({ id }) => listFailingRollouts(reader, id))
    : suspects;
  if (records.length > 0) {
    return undoByKeys(
      situation,
      records.map(({ change }) => keyOfChange(change)),
    );
  }
  // A new machine starts with every change, also with one that no canary has passed.
  return machines.some((machine) => hasFailedToJoin(reader, machine))
    ? undo(situation, listRollouts(situation).filter(({ ended }) => ended === undefined))
    : [];
}

/** A rollback restores only patches. If it has not helped, the settings that came with them are suspect. */
export function undoRemainingSettings(situation: Situation): Remedy[] {
  const { reader, machines } = situation;
  const settings = machines.filter((each) =>
    isConnected(each) && failsAfterRollback(reader, each.id)
  )
    .flatMap(({ id }) => listFailingRollouts(reader, id))
    .filter(({ change }) => change?.kind === Kind.SETTINGS);
  return undoByKeys(situation, settings.map(({ change }) => keyOfChange(change)));
}

/** Undoes the rollouts that a failure holds, even if the failed machine has left. */
export function undoHeld(situation: Situation): Remedy[] {
  const ofMachines = undoSuspects(situation);
  if (ofMachines.length > 0) return ofMachines;
  const failures = [Outcome.FAILED, Outcome.ROLLED_BACK];
  return undo(
    situation,
    listRollouts(situation).filter(({ outcome }) => failures.includes(outcome)),
  );
}

/** Undoes the last change of each patch that the wait names as a blocker. */
export function undoBlockingPatches(situation: Situation): Remedy[] {
  const rollouts = listRollouts(situation).filter(({ change }) => change?.kind === Kind.PATCH);
  const patches = situation.blockers.filter(({ type }) => type === ConfigPatch.type);
  return undo(
    situation,
    patches.flatMap(({ id }) => rollouts.find(({ change }) => change?.subject === id) ?? []),
  );
}

/** Goes back from the finished upgrade that the wait names as a blocker, if that is possible. */
export function undoFinishedUpgrade(situation: Situation): Remedy[] {
  const { reader, cluster, blockers, named } = situation;
  const id = blockers.find(({ type }) => type === Rollout.type)?.id;
  const rollout = peekResource(reader, Rollout, id ?? "")?.spec;
  if (rollout?.change === undefined) return [];
  const { kind, revision } = rollout.change;
  const machine = named[0]?.id ?? "";
  const isHeld = kind !== Kind.KUBERNETES &&
    peekResource(reader, MachineObservation, machine)?.spec.failure?.isOfCluster;
  const check = isHeld ? " First remove the failing health check, which holds every reboot." : "";
  if (kind === Kind.IMAGE) {
    return undo(situation, [rollout]).map((each) => ({
      ...each,
      description: each.description + check,
    }));
  }
  const key = keyOfChange(rollout.change);
  const earlier = peekResource(reader, MachineRolloutStatus, machine)?.spec.rollouts
    .findLast(({ change }) => keyOfChange(change) === key)?.previousRevision ?? "";
  const [product, maxMinors] = kind === Kind.TALOS ? ["Talos", 1] : ["Kubernetes", 0];
  const minors = talosMinor(revision) - talosMinor(earlier);
  if (talosMinor(earlier) < 0 || minors > maxMinors) return [];
  const backup = minors > 0 ? " Back up etcd first, because it may be downgraded too." : "";
  const loses = `the upgrade, on every machine${kind === Kind.TALOS ? REBOOTS : ""}`;
  const loss: Loss = { loss: "change", loses };
  const text = `Return to ${product} ${earlier}, if the upgrade is the cause.${check}${backup}`;
  const args = ["cluster", "upgrade", cluster, `--${product.toLowerCase()}`, earlier];
  return [commandRemedy(text, args, loss)];
}

/** Undoes the rollouts with these keys. */
export function undoByKeys(situation: Situation, keys: readonly string[]): Remedy[] {
  return undo(
    situation,
    listRollouts(situation).filter(({ change }) => keys.includes(keyOfChange(change))),
  );
}

/** The last version that the whole cluster ran, for an upgrade. */
function findLastVersion({ reader, cluster }: Situation, kind: Kind): string | undefined {
  const type = kind === Kind.TALOS ? TalosUpgradeStatus : KubernetesUpgradeStatus;
  return UNDOABLE[kind]?.word && peekResource(reader, type, cluster)?.spec.lastUpgradeVersion;
}

/** No undo leads on from a return to the last version. */
function isRollback(situation: Situation, { kind, revision }: Change): boolean {
  return findLastVersion(situation, kind) === revision;
}

/** Undoes the unfinished rollouts of some kinds. */
export function undoUnfinished(...kinds: readonly Kind[]): (situation: Situation) => Remedy[] {
  return (situation) => {
    const unfinished = listRollouts(situation).filter(({ ended }) => ended === undefined);
    return undo(
      situation,
      unfinished.filter(({ change }) =>
        change && kinds.includes(change.kind) && !isRollback(situation, change)
      ),
    );
  };
}

/** Undoes the changes of some kinds that the problem keeps from its machines. */
export function undoWaiting(...kinds: readonly Kind[]): (situation: Situation) => Remedy[] {
  return (situation) => {
    const waiting = situation.machines.slice(0, MAX_COMMANDS)
      .flatMap(({ id }) => listWaitingRollouts(situation.reader, id))
      .filter(({ change }) => change && kinds.includes(change.kind));
    return undoByKeys(situation, waiting.map(({ change }) => keyOfChange(change)));
  };
}

/** Withdraws the reboots, which frees the disruption budget. That heals no machine. */
export function cancelReboots({ cluster, machines }: Situation): Remedy[] {
  if (!machines.every(({ flags }) => flags & MachineFlag.READY)) return [];
  const loss: Loss = { loss: "change", loses: "the remaining reboots" };
  return [commandRemedy("Cancel the reboots.", ["rollout", "undo", `${cluster}/reboot`], loss)];
}

/** Approves the risks with the problem's code that concern its machines. */
export function approveRisks(
  { reader, cluster, code, machines: own }: Situation,
  { description }: DeclaredRemedy,
): Remedy[] {
  const risks = peekResource(reader, ClusterRiskStatus, cluster)?.spec.risks ?? [];
  const open = risks.filter((risk) =>
    risk.code === code && risk.verdict === RiskVerdict.UNACKNOWLEDGED
  );
  const ofOwn = open.filter(({ machines }) => own.some(({ id }) => machines.includes(id)));
  return (ofOwn.length > 0 ? ofOwn : open).slice(0, MAX_COMMANDS).map(({ id, machines }) =>
    commandRemedy(
      description,
      ["rollout", "approve", id],
      lossOfRisk(code),
      machines.map((machine) => ({ id: machine })),
    )
  );
}
