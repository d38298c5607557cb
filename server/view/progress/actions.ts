// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a user can do about an operation: the remedies for its blocker first. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  type Operation,
  type Operation_Action as Action,
  Operation_ActionSchema as ActionSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { listDrained, subcommandToEndDrain } from "../../../resources/maintenance/drains.ts";
import type { ProgressFacts } from "./operation.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";

type Draft = MessageInitShape<typeof ActionSchema> & { readonly kind: string };

/** More buttons than this would hide the rollout. */
const MAX_OF_KIND = 3;

/** The blockers that a retry of the patches ends. */
const RETRIED = [
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
  RolloutReason.PatchHeld,
].map(({ code }) => code);

function ofBlocker({ view, rows, cluster }: ProgressFacts, code: string): Draft[] {
  const { id } = cluster.metadata;
  switch (code) {
    case RolloutReason.ClusterPaused.code:
      return [{ kind: "resume", label: "Resume", command: ctl("cluster", "resume", id) }];
    case RolloutReason.ClusterLocked.code:
      return [{ kind: "unlock-cluster", label: "Unlock", command: ctl("cluster", "unlock", id) }];
    case RolloutReason.OutsideMaintenanceWindow.code: {
      const command = ctl("cluster", "window", "open", id);
      return [{ kind: "open-window", label: "Open a window now", command }];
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
      kind: "accept-risk",
      label: "Accept the risk",
      targets: [risk.id],
      command: ctl("risk", "acknowledge", risk.id),
    }));
}

/** A revert returns to the last content that passed. A git source would undo it. */
function listReverts({ changes, obstacle }: Operation): Draft[] {
  const patches = changes.filter(({ type, manager }) => type === ConfigPatch.type && !manager);
  return patches.flatMap(({ id, name, number }) => {
    const change = obstacle?.incident?.patches.find((patch) => patch.id === id)?.change || number;
    if (change === 0n) return [];
    const label = patches.length === 1 ? "Revert" : `Revert ${name}`;
    return { kind: "revert", label, change, command: ctl("revert", String(change)) };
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
  const actions: Draft[] = [];
  if (kind === "config") {
    actions.push(...listReverts(operation).slice(0, MAX_OF_KIND));
    if (phase === "rolled-back" || RETRIED.includes(obstacle?.code ?? "")) {
      actions.push({ kind: "retry-patches", label: "Retry", command: ctl("patch", "retry", id) });
    }
  }
  if (kind === "talos" && phase === "failed") {
    const command = ctl("cluster", "upgrade", id, "--retry");
    actions.push({ kind: "retry-upgrade", label: "Retry", command });
  }
  if (isAbortable(facts, kind)) {
    const command = ctl("cluster", "upgrade", id, "--abort");
    actions.push({ kind: "abort-upgrade", label: "Roll back", command });
  }
  const open = kind === "reboot" ? machines.filter((one) => one.phase !== "done") : [];
  if (open.length > 0) {
    actions.push({
      kind: "cancel-reboot",
      label: `Cancel the reboot of ${listedNames(open.map(({ name }) => name), 1)}`,
      targets: open.map((machine) => machine.id),
      command: ctl("cluster", "reboot", id, "--cancel"),
    });
  }
  return actions;
}

/** The actions of an operation whose phase and blocker are known. */
export function listActions(facts: ProgressFacts, operation: Operation): Action[] {
  const { kind, phase, obstacle } = operation;
  const isFailure = phase === "failed" || phase === "rolled-back";
  const command = ctl("cluster", "pause", facts.cluster.metadata.id);
  const remedies = obstacle ? ofBlocker(facts, obstacle.code).slice(0, MAX_OF_KIND) : [];
  return [
    ...remedies.map((draft) => ({ ...draft, isRemedy: true })),
    ...isRollout(kind) && phase === "progressing"
      ? [{ kind: "pause", label: "Pause", command }]
      : [],
    ...ofOperation(facts, operation).map((draft) => ({ ...draft, isRemedy: isFailure })),
  ].map((draft) => create(ActionSchema, draft));
}
