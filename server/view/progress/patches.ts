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
import { counted } from "../preview/context.ts";
import { machinesOf } from "./blockers.ts";
import type { ConfigState, OpenMachine } from "./configs.ts";
import type { ProgressFacts } from "./operation.ts";

type Verdict = Pick<PatchStatus, "phase" | "text">;

function verdictOf(
  { rows }: ProgressFacts,
  open: readonly OpenMachine[],
  count: string,
  rollout: Operation | undefined,
): Verdict {
  const where = (...phases: string[]): string =>
    listedNames(
      open.filter(({ position }) => phases.includes(position.phase ?? position.state))
        .map(({ id }) => rows.get(id)?.name || id),
    );
  const [rolledBack, failed] = [where("rolled-back", "rolling-back"), where("failed")];
  if (rolledBack) return { phase: "rolled-back", text: `rolled back on ${rolledBack}` };
  if (failed) return { phase: "failed", text: `failed on ${failed}` };
  if (open.every(({ position }) => position.state === "skipped")) {
    return { phase: "partial", text: `on ${count}; skipped: ${where("skipped")}` };
  }
  // The failure of another patch holds this one too.
  const { phase = "progressing" } = rollout ?? {};
  return ["progressing", "watching"].includes(phase)
    ? { phase: "progressing", text: `rolling out, on ${count}` }
    : phase === "paused"
    ? { phase, text: `paused, on ${count}` }
    : { phase: "blocked", text: `blocked, on ${count}` };
}

/** The patches of the cluster and of its machines that the caller may read. */
export function listPatchStatuses(
  facts: ProgressFacts,
  configs: ConfigState,
  operations: readonly Operation[],
): PatchStatus[] {
  const machines = new Map(machinesOf(facts.view).map((machine) => [machine.id, machine]));
  const rollout = operations.find(({ kind }) => kind === "config");
  const joining = operations.find(({ kind }) => kind === "join")?.machines
    .filter(({ phase }) => phase !== "done").map(({ id }) => id) ?? [];
  const pending = Map.groupBy(
    configs.open.flatMap((machine) => machine.patches.map((patch) => ({ patch, machine }))),
    ({ patch }) => patch,
  );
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
    const open = pending.get(id)?.map(({ machine }) => machine) ?? [];
    const lacking = new Set([...open.map((one) => one.id), ...joining]).intersection(selected);
    const [done, total] = [selected.size - lacking.size, selected.size];
    const count = `${done} of ${counted({ length: total })}`;
    const verdict = open.length > 0
      ? verdictOf(facts, open, count, rollout)
      : LABEL_DISABLED in labels
      ? { phase: "disabled", text: "disabled" }
      : total === 0
      ? { phase: "unused", text: "selects no machine" }
      : done < total
      ? { phase: "progressing", text: `rolling out, on ${count}` }
      : configs.watched.includes(id)
      ? { phase: "watching", text: "applied, and watched for late failures" }
      : { phase: "applied", text: "applied" };
    return create(PatchStatusSchema, { id, done, total, ...verdict });
  });
}
