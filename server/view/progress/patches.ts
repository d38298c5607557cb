// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of each config patch of a cluster. @module */

import { create } from "@bufbuild/protobuf";
import { appliesTo } from "../../../controllers/rollout/observer/suspects.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import {
  type Operation,
  type PatchStatus,
  PatchStatusSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
} from "../../../resources/labels.ts";
import type { RecordedRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import { counted } from "../preview/context.ts";
import { machinesOf } from "./blockers.ts";
import {
  isFailing,
  isRolledBack,
  isUnfinished,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import type { ProgressFacts } from "./operation.ts";
import { hasWorkLeft, type Participant } from "../../../resources/rollout/participants.ts";
import { readWatch } from "./configs.ts";
import { rolloutsOfKind } from "./records.ts";

type Verdict = Pick<PatchStatus, "phase" | "text">;

function verdictOf(
  { rows }: ProgressFacts,
  open: readonly Participant[],
  count: string,
  rollout: Operation | undefined,
  activity: string,
): Verdict {
  const where = (test: (record: MachineRollout) => boolean): string =>
    listedNames(
      open.filter(({ record }) => test(record)).map(({ id }) => rows.get(id)?.name || id),
    );
  const rolledBack = where(isRolledBack);
  const failed = where((record) =>
    !record.isSkipped && (isFailing(record) || record.phase === Phase.REJECTED)
  );
  if (rolledBack) return { phase: "rolled-back", text: `rolled back on ${rolledBack}` };
  if (failed) return { phase: "failed", text: `failed on ${failed}` };
  if (open.every(({ record }) => record.isSkipped)) {
    return { phase: "partial", text: `on ${count}; skipped: ${where(() => true)}` };
  }
  const { phase = "progressing" } = rollout ?? {};
  return ["progressing", "watching"].includes(phase)
    ? { phase: "progressing", text: `${activity}, on ${count}` }
    : phase === "paused"
    ? { phase, text: `paused, on ${count}` }
    : { phase: "blocked", text: `blocked, on ${count}` };
}

/** A machine that fails after the end of the rollout is a problem of its own. */
function listUnfinished({ records, isOpen }: RecordedRollout): Participant[] {
  return [...records].map(([id, record]) => ({ id, record })).filter(({ record }) =>
    isOpen ? isUnfinished(record) : hasWorkLeft(record)
  );
}

/** The patches of the cluster and of its machines that the caller may read. */
export function listPatchStatuses(
  facts: ProgressFacts,
  operations: readonly Operation[],
): PatchStatus[] {
  const machines = new Map(machinesOf(facts.view).map((machine) => [machine.id, machine]));
  const watched = readWatch(facts).patches;
  const joining = operations.find(({ kind }) => kind === "join")?.machines
    .filter(({ phase }) => phase !== "done").map(({ id }) => id) ?? [];
  const byPatch = Map.groupBy(rolloutsOfKind(facts, Kind.PATCH), ({ change }) => change.subject);
  const select = ({ labels }: Metadata): Set<string> => {
    const only = labels[LABEL_CLUSTER_MACHINE] ?? labels[LABEL_MACHINE];
    const candidates = only === undefined ? [...machines.values()] : [machines.get(only)];
    return new Set(candidates.flatMap((one) => one && appliesTo(one, labels) ? one.id : []));
  };
  return facts.state.snapshot(ConfigPatch).map(({ metadata }) => metadata).filter((patch) =>
    patch.phase === "running" &&
    (patch.labels[LABEL_CLUSTER] === facts.cluster.metadata.id ||
      machines.has(patch.labels[LABEL_MACHINE] ?? "")) &&
    facts.mayRead(patch)
  ).map((patch) => {
    const { id, labels } = patch;
    const selected = select(patch);
    const rollouts = byPatch.get(id) ?? [];
    const open = rollouts.flatMap(listUnfinished);
    const rollout = operations.find((operation) =>
      rollouts.some(({ stored }) => stored && operation.rollouts.includes(stored.id))
    );
    const lacking = new Set([...open.map((one) => one.id), ...joining]).intersection(selected);
    const [done, total] = [selected.size - lacking.size, selected.size];
    // A patch that no longer selects a machine stays on it until its turn.
    const count = total === 0 ? counted(open) : `${done} of ${counted({ length: total })}`;
    const verdict = open.length > 0
      ? verdictOf(facts, open, count, rollout, total === 0 ? "being removed" : "rolling out")
      : LABEL_DISABLED in labels
      ? { phase: "disabled", text: "disabled" }
      : total === 0
      ? { phase: "unused", text: "selects no machine" }
      : done < total
      ? { phase: "progressing", text: `rolling out, on ${count}` }
      : watched.has(id)
      ? { phase: "watching", text: "applied, and watched for late failures" }
      : { phase: "applied", text: "applied" };
    return create(PatchStatusSchema, { id, done, total, ...verdict });
  });
}
