// SPDX-License-Identifier: AGPL-3.0-or-later

/** The buttons of an operation: those that run the remedies of its blocker, and its controls. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  type Operation,
  Operation_ActionSchema as ActionSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CONNECTED } from "../../../resources/labels.ts";
import { findHold, isPause } from "../../../resources/maintenance/hold.ts";
import { describeRollout, patchOfChange } from "../../../controllers/shared/recorded_rollouts.ts";
import { commandOfVerb, type VerbRequest } from "../../../resources/rollout/verbs.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import type { ProgressFacts } from "./operation.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { hasCancelableRemoval } from "../fleet/row.ts";
import { commandOfButton } from "../../../resources/machine/operation_buttons.ts";
import { isUndoing } from "./configs.ts";
import { type Remedy, RemedySchema } from "../../../proto/gen/batuta/view_pb.ts";
import { listRemedies } from "../remedies/list.ts";

type Draft = MessageInitShape<typeof ActionSchema> & { readonly kind: string };

/** More buttons than this would hide the rollout. */
const MAX_OF_KIND = 3;

/** An action that is a verb of `batuta ctl rollout`. */
function verbAction(kind: string, label: string, operation: VerbRequest): Draft {
  return { kind, label, operation, command: commandOfVerb(operation) };
}

/** The kind and the label of `rollout resume`. */
function nameResume(cluster: string, { target, all, now }: VerbRequest): [string, string] {
  if (all) return ["resume-all", "Resume all clusters"];
  if (now) return ["start-now", "Start now"];
  if (target === `${cluster}/config`) return ["retry-patches", "Resume this rollout"];
  return [target === cluster ? "resume" : "resume-rollout", "Resume"];
}

function cancelRemoval(id: string, name: string): Draft {
  const command = commandOfButton("Cancel removal", id);
  return { kind: "cancel-removal", label: `Keep ${name}`, targets: [id], command };
}

/** A removal can be canceled until its first irreversible step. A cluster's deletion cannot. */
function listCancellations({ rows, cluster }: ProgressFacts, operation: Operation): Draft[] {
  if (operation.kind !== "leave" || cluster.metadata.phase !== "running") return [];
  return operation.machines.filter(({ id }) => hasCancelableRemoval(rows.get(id) ?? { flags: 0 }))
    .map(({ id, name }) => cancelRemoval(id, name));
}

/** The button that runs the command of a remedy, if the page has one. */
function buttonOf({ cluster, rows }: ProgressFacts, { args, command }: Remedy): Draft | undefined {
  const [noun, verb = "", target = "", flag] = args;
  const name = rows.get(target)?.name || target;
  const targets = [target];
  const all = target === "--all";
  const request = all ? { verb, all } : { verb, target, now: flag === "--now" };
  // Staged upgrades and git sources have their own pages and services.
  if (target.includes("/") && !target.startsWith(`${cluster.metadata.id}/`)) return undefined;
  if (noun === "rollout" && commandOfVerb(request) !== command) return undefined;
  switch (`${noun} ${verb}`) {
    case "rollout resume":
      return verbAction(...nameResume(cluster.metadata.id, request), request);
    case "rollout undo":
      return verbAction("undo", "Undo", request);
    case "rollout skip":
      return { ...verbAction("skip", `Skip ${name}`, request), targets };
    case "rollout approve":
      return { ...verbAction("accept-risk", "Approve", request), targets };
    case "cluster unlock":
      return { kind: "unlock-cluster", label: "Unlock", command };
    case "cluster window":
      if (target !== "open") return undefined;
      return { kind: "open-window", label: "Open a window now", command };
    case "machine wipe":
      return flag === "--cancel" ? cancelRemoval(target, name) : undefined;
    case "machine replace":
      if (flag !== "--cancel") return undefined;
      return { kind: "cancel-replacement", label: `Keep ${name}`, targets, command };
    case "machine release":
      return flag ? undefined : { kind: verb, label: `Release ${name}`, targets, command };
    case "machine uncordon":
      return { kind: verb, label: `Uncordon ${name}`, targets, command };
    case "machine return-to-service":
      return { kind: verb, label: `Return ${name} to service`, targets, command };
  }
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
  const { kind, phase, machines } = operation;
  const target = `${id}/${kind}`;
  const actions: Draft[] = [];
  if (kind === "config") {
    // To undo an undo brings back the change that the user has just rejected.
    const mayUndo = phase === "failed" || phase === "rolled-back" ||
      !isUndoing(facts, operation.rollouts);
    if (mayUndo) actions.push(...listReverts(facts, operation).slice(0, MAX_OF_KIND));
    if (phase === "rolled-back") {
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
    .filter(({ id }) => view(MachineSetNode).get(id)?.metadata.phase !== "tearingDown")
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
    return verbAction("resume-rollout", `Resume ${subject}`, { verb: "resume", target });
  });
}

/** The actions that an operation has whatever stops it. */
function listControls(facts: ProgressFacts, operation: Operation): Draft[] {
  const target = facts.cluster.metadata.id;
  const isPaused = isPause(
    findHold(peekHolds(facts.state, target), "request", { nowMs: facts.nowMs }),
  );
  return [
    ...isRollout(operation.kind) && operation.phase === "progressing" && !isPaused
      ? [verbAction("pause", "Pause", { verb: "pause", target })]
      : [],
    ...ofOperation(facts, operation),
    ...listSkips(facts, operation).slice(0, MAX_OF_KIND),
    ...listCancellations(facts, operation).slice(0, MAX_OF_KIND),
    ...listRolloutPauses(facts, operation).slice(-MAX_OF_KIND),
  ];
}

/** A hold, and a failure that no wait has published yet, come without the remedies of their code. */
async function addRemedies(
  { reader, cluster: { metadata } }: ProgressFacts,
  { obstacle, rollouts }: Operation,
): Promise<void> {
  if (obstacle === undefined || obstacle.remedies.length > 0 || obstacle.causedBy) return;
  const remedies = await listRemedies({
    reader,
    code: obstacle.code,
    cluster: metadata.id,
    ref: metadata,
    blockers: [],
    machines: [reader.findMachine(obstacle.machine) ?? []].flat(),
    named: [],
    workloads: [],
    rollouts,
  });
  obstacle.remedies = remedies.map((remedy) => create(RemedySchema, remedy));
}

/** Adds the actions to an operation whose phase and blocker are known. */
export async function addActions(facts: ProgressFacts, operation: Operation): Promise<void> {
  await addRemedies(facts, operation);
  const controls = listControls(facts, operation);
  const remedies = (operation.obstacle?.remedies ?? []).flatMap((remedy) =>
    controls.find(({ command }) => command === remedy.command) ?? buttonOf(facts, remedy) ?? []
  );
  operation.actions = [
    ...remedies.map((draft) => ({ ...draft, isRemedy: true })),
    ...controls.filter((draft) => !remedies.includes(draft)),
  ].map((draft) => create(ActionSchema, draft));
}
