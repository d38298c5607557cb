// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the change of `rollout skip`, which locks a worker. @module */

import { ctl } from "../../../lib/base/shell.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { describeLeaving } from "../../../resources/cluster/node_removal.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { commandOfButton } from "../../../resources/machine/operation_buttons.ts";
import { skipNoteOf } from "../../../resources/maintenance/skips.ts";
import { isFailing } from "../../../resources/rollout/machine_rollouts.ts";
import { describeRollout } from "../../../controllers/shared/recorded_rollouts.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import type { Expansion } from "./expansion.ts";
import { noteOn } from "./rollout_maintenance.ts";
import { listRollouts, refuse, type Target, type VerbContext } from "./rollout_target.ts";

type MachineTarget = Extract<Target, { kind: "machine" }>;

/** Lets the rollouts go on without a worker. */
export function expandSkip(context: VerbContext, target: Target): Expansion {
  if (target.kind !== "machine") {
    throw refuse(
      context,
      "name a machine, or a cluster of an unfinished staged upgrade",
      "invalidArgument",
    );
  }
  requireStaying(context, target);
  const { node: { metadata }, name } = target;
  if (isControlPlane(metadata)) {
    const undo = ctl("rollout", "undo", target.cluster.metadata.id);
    throw refuse(
      context,
      `no rollout goes on without a control plane; bring it back, replace it, or run "${undo}"`,
    );
  }
  const resume = ctl("rollout", "resume", name);
  // Another user's lock also forbids a replacement, which a skip allows.
  const note = metadata.annotations[ANNOTATION_MACHINE_LOCKED] ??
    skipNoteOf(context.author, context.request.reason);
  const failed = listRollouts(context.state, target.cluster.metadata.id).filter(({ records }) =>
    records.has(metadata.id) && records.values().some(isFailing)
  );
  const retried = failed.map((each) =>
    ` Another machine then gets ${describeRollout(each)}, which has failed.`
  ).join("");
  return setLock(target, note, `Rollouts go on without ${name}, until "${resume}".${retried}`);
}

/** Refuses a machine that is being removed, whose lock cannot change. */
export function requireStaying(
  context: VerbContext,
  { node: { metadata }, name }: MachineTarget,
): void {
  if (metadata.phase === "running") return;
  const leaving = describeLeaving(metadata, `"${commandOfButton("Cancel removal", name)}"`);
  throw refuse(context, `${leaving}. Rollouts go on without it once its removal has started`);
}

/** Locks a worker with a note, or without one unlocks it. */
export function setLock(
  { cluster, node: { metadata, spec } }: MachineTarget,
  note: string | undefined,
  text: string,
): Expansion {
  const { [ANNOTATION_MACHINE_LOCKED]: _, ...others } = metadata.annotations;
  const annotations = note === undefined
    ? others
    : { ...others, [ANNOTATION_MACHINE_LOCKED]: note };
  return {
    changes: [
      changeMessageOf({
        verb: "update",
        resource: draftOf(MachineSetNode, metadata, { spec, annotations }),
      }),
    ],
    notes: [noteOn(cluster.metadata.id, text)],
  };
}
