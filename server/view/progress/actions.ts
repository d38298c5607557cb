// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a user can do about an operation: the remedies for its blocker first. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  type Operation,
  type Operation_Action as Action,
  Operation_ActionSchema as ActionSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CONNECTED } from "../../../resources/labels.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { findHold, isPause } from "../../../resources/maintenance/hold.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { describeRollout, patchOfChange } from "../../../controllers/shared/recorded_rollouts.ts";
import { commandOfVerb, type VerbRequest } from "../../../resources/rollout/verbs.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { listDrained, subcommandToEndDrain } from "../../../resources/maintenance/drains.ts";
import type { ProgressFacts } from "./operation.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { isUndoing } from "./configs.ts";

type Draft = MessageInitShape<typeof ActionSchema> & { readonly kind: string };

/** More buttons than this would hide the rollout. */
const MAX_OF_KIND = 3;

/** The blockers that a retry of the patches ends. */
const RETRIED = [
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
  RolloutReason.PatchHeld,
].map(({ code }) => code);

/** An action that is a verb of `batuta ctl rollout`. */
function verbAction(kind: string, label: string, operation: VerbRequest): Draft {
  return { kind, label, operation, command: commandOfVerb(operation) };
}

/** One action for each rollout of an operation. */
function forEachRollout(
  facts: ProgressFacts,
  { rollouts }: Operation,
  label: string,
  draftOf: (label: string, target: string) => Draft,
): Draft[] {
  return rollouts.map((id) =>
    draftOf(
      rollouts.length === 1 ? label : `${label} (${id})`,
      `${facts.cluster.metadata.id}/${id}`,
    )
  );
}

function ofBlocker(facts: ProgressFacts, operation: Operation, code: string): Draft[] {
  const { view, rows, state, cluster: { metadata: { id } } } = facts;
  switch (code) {
    case RolloutReason.ClusterPaused.code:
      return [verbAction("resume", "Resume", { verb: "resume", target: id })];
    case RolloutReason.AllClustersPaused.code:
      return [verbAction("resume-all", "Resume all clusters", { verb: "resume", all: true })];
    case RolloutReason.RolloutPaused.code: {
      const paused = peekHolds(state, id).rollouts?.paused.map(({ rollout }) => rollout) ?? [];
      const own = paused.filter((rollout) => operation.rollouts.includes(rollout));
      return forEachRollout(
        facts,
        { ...operation, rollouts: own.length > 0 ? own : paused },
        "Resume",
        (label, target) => verbAction("resume-rollout", label, { verb: "resume", target }),
      );
    }
    case RolloutReason.ClusterLocked.code:
      return [{ kind: "unlock-cluster", label: "Unlock", command: ctl("cluster", "unlock", id) }];
    case RolloutReason.OutsideMaintenanceWindow.code: {
      const command = ctl("cluster", "window", "open", id);
      const alone = forEachRollout(
        facts,
        operation,
        "Start now",
        (label, target) => verbAction("start-now", label, { verb: "resume", target, now: true }),
      );
      return [...alone.slice(1 - MAX_OF_KIND), {
        kind: "open-window",
        label: "Open a window now",
        command,
      }];
    }
    case DisruptionReason.DrainUsesBudget.code:
      return listDrained(view(ClusterDisruptions).get(id)?.spec).map((machine) => {
        const kind = subcommandToEndDrain(view(ClusterMachineStatus).get(machine));
        const name = rows.get(machine)?.name || machine;
        const label = kind === "uncordon" ? `Uncordon ${name}` : `Return ${name} to service`;
        return { kind, label, targets: [machine], command: ctl("machine", kind, machine) };
      });
  }
  const risks = view(ClusterRiskStatus).get(id)?.spec.risks ?? [];
  return risks.filter((risk) => risk.code === code && risk.verdict === RiskVerdict.UNACKNOWLEDGED)
    .map((risk) => ({
      ...verbAction("accept-risk", "Approve", { verb: "approve", target: risk.id }),
      targets: [risk.id],
    }));
}

/** A revert returns to the last content that passed. A git source would undo it. */
function listReverts(
  { cluster, rollouts }: ProgressFacts,
  { changes, obstacle, rollouts: ids }: Operation,
): Draft[] {
  const patches = changes.filter(({ type, manager }) => type === ConfigPatch.type && !manager);
  return patches.flatMap(({ id, name, number }) => {
    const change = obstacle?.incident?.patches.find((patch) => patch.id === id)?.change || number;
    if (change === 0n) return [];
    const label = patches.length === 1 ? "Undo" : `Undo ${name}`;
    const rollout = rollouts.find((each) =>
      patchOfChange(each.change) === id && each.stored && ids.includes(each.stored.id)
    );
    const target = `${cluster.metadata.id}/${rollout?.stored?.id ?? id}`;
    return { ...verbAction("revert", label, { verb: "undo", target }), change };
  });
}

/** A new image of the same version, and a rollback, have no version to return to. */
function isAbortable({ view, cluster: { metadata, spec } }: ProgressFacts, kind: string): boolean {
  const [status, target] = kind === "talos"
    ? [view(TalosUpgradeStatus).get(metadata.id), spec.talosVersion]
    : [view(KubernetesUpgradeStatus).get(metadata.id), spec.kubernetesVersion];
  return (kind === "talos" || kind === "kubernetes") && status?.spec.lastUpgradeVersion !== target;
}

/** The actions that undo an operation, or try it again. */
function ofOperation(facts: ProgressFacts, operation: Operation): Draft[] {
  const { id } = facts.cluster.metadata;
  const { kind, phase, obstacle, machines } = operation;
  const target = `${id}/${kind}`;
  const actions: Draft[] = [];
  if (kind === "config") {
    // To undo an undo brings back the change that the user has just rejected.
    const mayUndo = phase === "failed" || phase === "rolled-back" ||
      !isUndoing(facts, operation.rollouts);
    if (mayUndo) actions.push(...listReverts(facts, operation).slice(0, MAX_OF_KIND));
    if (phase === "rolled-back" || RETRIED.includes(obstacle?.code ?? "")) {
      actions.push(verbAction("retry-patches", "Resume this rollout", { verb: "resume", target }));
    }
  }
  if (kind === "talos" && phase === "failed") {
    actions.push(verbAction("retry-upgrade", "Resume this rollout", { verb: "resume", target }));
  }
  if (isAbortable(facts, kind)) {
    actions.push(verbAction("abort-upgrade", "Undo", { verb: "undo", target }));
  } else if (kind === "talos" && operation.changes.some(({ type }) => type !== Cluster.type)) {
    actions.push(verbAction("undo", "Undo", { verb: "undo", target }));
  }
  const open = kind === "reboot" ? machines.filter((one) => one.phase !== "done") : [];
  if (open.length > 0) {
    actions.push({
      ...verbAction(
        "cancel-reboot",
        `Cancel the reboot of ${listedNames(open.map(({ name }) => name), 1)}`,
        { verb: "undo", target },
      ),
      targets: open.map((machine) => machine.id),
    });
  }
  return actions;
}

/** A worker that has died looks like one that reboots, so the user need not wait for a timeout. */
function listSkips({ view }: ProgressFacts, { kind, machines }: Operation): Draft[] {
  // A CA rotation cannot finish without a machine.
  if (!isRollout(kind) || kind === "rotation") return [];
  const isDisconnected = (id: string): boolean =>
    !(LABEL_CONNECTED in (view(ClusterMachineStatus).get(id)?.metadata.labels ?? {}));
  return machines.filter(({ isControlPlane, phase }) =>
    !isControlPlane && ["applying", "verifying", "failed"].includes(phase)
  )
    .filter(({ id }) => isDisconnected(id))
    .map(({ id, name }) => ({
      ...verbAction("skip", `Skip ${name}`, { verb: "skip", target: id }),
      targets: [id],
    }));
}

/** Also offered for a waiting rollout, which then stays behind when the cluster resumes. */
function listRolloutPauses(facts: ProgressFacts, operation: Operation): Draft[] {
  if (operation.phase !== "progressing" && operation.phase !== "paused") return [];
  const { id } = facts.cluster.metadata;
  const { paused = [] } = peekHolds(facts.state, id).rollouts ?? {};
  return facts.rollouts.flatMap((each) => {
    const name = each.stored?.id ?? "";
    if (!each.isOpen || !operation.rollouts.includes(name)) return [];
    const subject = operation.rollouts.length === 1 ? "this rollout" : describeRollout(each);
    const target = `${id}/${name}`;
    if (!paused.some(({ rollout }) => rollout === name)) {
      return verbAction("pause-rollout", `Pause only ${subject}`, { verb: "pause", target });
    }
    const isRemedy = operation.obstacle?.code === RolloutReason.RolloutPaused.code;
    return isRemedy
      ? []
      : verbAction("resume-rollout", `Resume ${subject}`, { verb: "resume", target });
  });
}

/** The actions of an operation whose phase and blocker are known. */
export function listActions(facts: ProgressFacts, operation: Operation): Action[] {
  const { kind, phase, obstacle } = operation;
  const isFailure = phase === "failed" || phase === "rolled-back";
  const target = facts.cluster.metadata.id;
  const isPaused = isPause(
    findHold(peekHolds(facts.state, target), "request", { nowMs: facts.nowMs }),
  );
  const remedies = obstacle ? ofBlocker(facts, operation, obstacle.code).slice(0, MAX_OF_KIND) : [];
  return [
    ...remedies.map((draft) => ({ ...draft, isRemedy: true })),
    ...isRollout(kind) && phase === "progressing" && !isPaused
      ? [verbAction("pause", "Pause", { verb: "pause", target })]
      : [],
    ...ofOperation(facts, operation).map((draft) => ({ ...draft, isRemedy: isFailure })),
    ...listSkips(facts, operation).slice(0, MAX_OF_KIND),
    ...listRolloutPauses(facts, operation).slice(-MAX_OF_KIND),
  ].map((draft) => create(ActionSchema, draft));
}
