// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the changes that undo a rollout, or says what can be done instead. @module */

import { create } from "@bufbuild/protobuf";
import { isUndo } from "../../../controllers/rollout/records/undo.ts";
import { isAs } from "../../../controllers/shared/revert.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { instantMs, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { UpgradeOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback, listRollbacks } from "../../../resources/config/config_rollback.ts";
import { secretNameOf } from "../../../resources/config/config_secret.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { describeRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import { Rollout } from "../../../resources/rollout/rollout.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { ClusterSite } from "../../../resources/site/site.ts";
import { type Expansion, mergeExpansions } from "./expansion.ts";
import { expandRevert } from "./revert.ts";
import { noteOn } from "./rollout_maintenance.ts";
import {
  hasFailed,
  isUnended,
  listChoices,
  listInseparable,
  listRollouts,
  type NamedRollout,
  refuse,
  type Target,
  type VerbContext,
} from "./rollout_target.ts";
import { expandUpgrade } from "./upgrade.ts";

type ClusterResource = Resource<typeof Cluster>;

/** Undoes the failed rollouts of the target, or else its only unfinished or its latest one. */
export function expandUndo(context: VerbContext, target: Target): Expansion {
  const { cluster, cluster: { metadata: { id } } } = target;
  if (target.kind === "machine" || target.kind === "risk") {
    throw refuse(
      context,
      `a change is undone on all of its machines; run "${ctl("rollout", "undo", id)}"`,
    );
  }
  const chosen = chooseRollouts(context, target);
  if (chosen.length === 0) {
    return { changes: [], notes: [noteOn(id, `Cluster ${id} has no unfinished rollout to undo.`)] };
  }
  const upgrades = chosen.filter(isUpgrade);
  return mergeExpansions([
    {
      changes: [],
      notes: chosen.map((each) => noteOn(id, `Undoes ${describeRollout(each)} in cluster ${id}.`)),
    },
    {
      changes: [],
      notes: listInseparable(context.state, id, chosen).map((each) => ({
        ref: refOf(Cluster, id),
        text: `With the undo, a machine also gets ${describeRollout(each)}, even during a pause.`,
      })),
    },
    ...upgrades.length > 0 ? [undoUpgrades(context, cluster, upgrades)] : [],
    ...chosen.filter((each) => !isUpgrade(each)).map((each) => undoChange(context, id, each)),
  ]);
}

function isUpgrade({ change: { kind } }: NamedRollout): boolean {
  return kind === Kind.TALOS || kind === Kind.KUBERNETES;
}

/** A repeated command must neither bring the bad change back, nor go on to undo an older one. */
function chooseRollouts(context: VerbContext, target: Target): readonly NamedRollout[] {
  const [{ state, request }, { id }] = [context, target.cluster.metadata];
  if (target.kind === "rollouts" && target.namedBy === "id") return target.rollouts;
  const all = target.kind === "rollouts" ? target.rollouts : listRollouts(state, id);
  const failed = all.filter((each) => hasFailed(each) && !isUndo(state, each));
  if (failed.length > 0) return failed;
  const unended = all.filter(isUnended);
  const latest = all.at(-1);
  // A patch that the user names, and an unfinished change, are not found by going further back.
  const mayReachBack = target.kind !== "rollouts" ||
    target.namedBy === "kind" && unended.length === 0;
  const isRepeated = latest !== undefined && isUndo(state, latest) ||
    mayReachBack && wasLastWithdrawn(state, id);
  if (request.selector !== "" && (isRepeated || unended.length === 0)) return [];
  if (isRepeated) {
    const choices = listChoices(context, id, all);
    throw refuse(
      context,
      `the latest change has taken another one back already${
        choices && `; to undo one of these, name its ID:${choices}`
      }`,
    );
  }
  if (latest === undefined) {
    throw refuse(
      context,
      `cluster "${id}" has no rollout; "${ctl("history", "--cluster", id)}" lists its changes`,
    );
  }
  const candidates = [...new Set([...unended, latest])];
  if (candidates.length === 1 || candidates.every((each) => isUpgrade(each) && isUnended(each))) {
    return candidates;
  }
  throw refuse(
    context,
    `cluster "${id}" has several rollouts; choose one:${listChoices(context, id, candidates)}`,
  );
}

/** A withdrawal that changes no machine gets its own rollout late, or never. */
function wasLastWithdrawn(state: StateView, cluster: string): boolean {
  const stored = listResources(state, Rollout, { [LABEL_CLUSTER]: cluster }).map(({ spec }) =>
    spec
  );
  const last = stored.sort((a, b) => instantMs(a.started) - instantMs(b.started)).at(-1);
  return last !== undefined &&
    !listRollouts(state, cluster).some((each) => each.stored.id === last.id);
}

function undoUpgrades(
  context: VerbContext,
  cluster: ClusterResource,
  upgrades: readonly NamedRollout[],
): Expansion {
  const [{ state }, { id }] = [context, cluster.metadata];
  const request = create(UpgradeOperationSchema);
  for (const rollout of upgrades) {
    const field = rollout.change.kind === Kind.TALOS ? "talos" : "kubernetes";
    const status = field === "talos"
      ? peekResource(state, TalosUpgradeStatus, id)
      : peekResource(state, KubernetesUpgradeStatus, id);
    request[field] = status?.spec.lastUpgradeVersion ?? "";
    if (request[field] !== "" && request[field] !== rollout.change.revision) continue;
    const earlier = rollout.records.values().find(({ previousRevision }) =>
      previousRevision?.includes(".")
    )?.previousRevision;
    const downgrade = ctl(
      "cluster",
      "upgrade",
      id,
      `--${field}`,
      earlier ?? "VERSION",
      "--dry-run",
    );
    throw refuse(
      context,
      `${
        describeRollout(rollout)
      } has finished, or is itself a rollback; "${downgrade}" shows whether the cluster can return`,
    );
  }
  // The machines that have no risk must not wait for the others to roll back.
  return { ...expandUpgrade(state, cluster, request, context.nowMs), isForced: true };
}

function undoChange(context: VerbContext, cluster: string, rollout: NamedRollout): Expansion {
  const { change: { kind, subject }, stored: { cause } } = rollout;
  switch (kind) {
    case Kind.REBOOT:
      return cancelReboots(context, rollout);
    case Kind.ROTATION:
      throw refuse(
        context,
        "a CA rotation cannot be undone, because machines already trust the new CA; let it finish and rotate again, " +
          `or stop it before its next machine with "${ctl("rollout", "pause", cluster)}"`,
      );
    case Kind.SECRET:
      throw refuse(
        context,
        `the history has no values of secrets; "${
          ctl("secret", "revert", cluster, secretNameOf({ id: subject }))
        }" restores the previous one`,
      );
  }
  const source = peekResource(
    context.state,
    GitSource,
    sourceOfManager(cause?.manager ?? "") ?? "",
  );
  if (source && !findSourcePause(source.spec, context.nowMs)) {
    const pause = ctl("rollout", "pause", `source/${source.metadata.id}`);
    throw refuse(
      context,
      `a git source would write ${
        describeRollout(rollout)
      } again; revert its commit, or first run "${pause}"`,
    );
  }
  return kind === Kind.PATCH
    ? undoPatch(context, rollout)
    : undoSettings(context, cluster, rollout);
}

/** Returns to the last content that has passed, which may be several edits ago. */
function undoPatch(
  context: VerbContext,
  { change, stored: { cause }, records }: NamedRollout,
): Expansion {
  const { state, view } = context;
  const suspect = records.keys().flatMap((machine) => [
    ...peekResource(state, HealthGateFailure, machine)?.spec.patches ?? [],
    ...listRollbacks(peekResource(state, ConfigRollback, machine)?.spec).flatMap(({ failure }) =>
      failure?.patches ?? []
    ),
  ]).find(({ id, lastChange }) => id === change.subject && lastChange === cause?.number);
  const number = suspect?.firstChange || cause?.number;
  if (number) return expandRevert(view, context.readChange(number));
  const resource = view.peek(refOf(ConfigPatch, change.subject));
  if (resource && cause?.verb === "created") {
    return { changes: [changeMessageOf({ verb: "delete", resource })] };
  }
  const advice = resource
    ? `correct it with "${ctl("patch", "edit", change.subject)}"`
    : "create it again";
  throw refuse(
    context,
    `the history does not have the earlier content of patch ${change.subject}; ${advice}`,
  );
}

/** The cause of such a rollout is found by its time, so no machine set or later change is reverted. */
function undoSettings(context: VerbContext, cluster: string, rollout: NamedRollout): Expansion {
  const { number = 0n } = rollout.stored.cause ?? {};
  const past = number === 0n ? undefined : context.readChange(number);
  const isLastEditOfCluster = past?.type === Cluster.type && past.before !== undefined &&
    isAs(Cluster, context.view.peek(refOf(Cluster, cluster)), past.after);
  const isLastSiteRevision = past?.type === ClusterSite.type &&
    isAs(ClusterSite, context.view.peek(refOf(ClusterSite, cluster)), past.after);
  if (past && (rollout.change.kind === Kind.IMAGE || isLastEditOfCluster || isLastSiteRevision)) {
    return expandRevert(context.view, past);
  }
  throw refuse(
    context,
    `no single write is known to have caused ${describeRollout(rollout)}; find its number with ` +
      `"${ctl("history", "--cluster", cluster)}", and undo it as change/NUMBER`,
  );
}

function cancelReboots(context: VerbContext, { records }: NamedRollout): Expansion {
  const changes = [...records.keys()].flatMap((machine) => {
    const resource = context.state.peek(refOf(DisruptionRequest, machine));
    const isReboot =
      resource?.decode(DisruptionRequest.schema).purpose === DisruptionPurpose.REBOOT;
    return isReboot ? changeMessageOf({ verb: "delete", resource }) : [];
  });
  if (changes.length === 0) {
    throw refuse(
      context,
      "all machines have rebooted, and only a reboot that has not started can be withdrawn",
    );
  }
  return { changes };
}
