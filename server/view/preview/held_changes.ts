// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of changed patches that wait for a held patch, or for a stopped staged upgrade. @module */

import {
  describePatchHold,
  EFFECTIVE_PATCHES,
} from "../../../controllers/config/generate/held_patches.ts";
import {
  findHeldChange,
  HELD_CHANGE_INPUTS,
} from "../../../controllers/safety/config_risk/rollback_hold.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  changedPatches,
  heldPatches,
  listRollbacks,
  pinsAllPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
} from "../../../resources/config/machine_config.ts";
import { mayHoldPatches } from "../../../resources/maintenance/hold.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import {
  changesToTypes,
  clustersOf,
  counted,
  type Effect,
  type Member,
  type PreviewContext,
  readerOf,
  stayingIn,
} from "./context.ts";

/** One warning for each cause. Needs the configurations that the preview has generated. */
export async function predictHeldChanges(context: PreviewContext): Promise<Effect[]> {
  const effects: Effect[] = [];
  const changed = changesToTypes(context, ConfigPatch).map(({ ref }) => ref.id);
  for (const cluster of clustersOf(context, ConfigPatch).keys()) {
    const waiting = new Map<string, string[]>();
    for (const member of stayingIn(context, cluster)) {
      await context.pause();
      const cause = await findCause(context, member, changed);
      if (cause === undefined) continue;
      const machines = waiting.get(cause) ?? [];
      machines.push(member.metadata.id);
      waiting.set(cause, machines);
    }
    for (const [cause, machines] of waiting) {
      const text = `${counted(machines)} will wait: ${cause}.`;
      effects.push({ ref: refOf(Cluster, cluster), machines, text });
    }
  }
  return effects;
}

async function findCause(
  { before, after }: PreviewContext,
  member: Member,
  changed: readonly string[],
): Promise<string | undefined> {
  const { id } = member.metadata;
  const inputs = { ...HELD_CHANGE_INPUTS, patches: EFFECTIVE_PATCHES };
  const { patches, ...facts } = await readInputs(inputs, member, readerOf(after));
  const old = peekResource(before, ClusterMachineConfigPatch, id);
  const hasHolds = facts.rollbacks.length > 0 || mayHoldPatches(facts.holds);
  if (!hasHolds || !old || !facts.desired) return undefined;
  const edited = changedPatches(toPatchSet(old), toPatchSet(facts.desired));
  if (edited.length === 0) return undefined;
  if (patches?.hold?.dependents.some((patch) => edited.includes(patch))) {
    return describePatchHold(patches.hold).message;
  }
  // An edit of a held patch ends its hold.
  const rollbacks = facts.rollbacks.filter(({ spec }) =>
    !listRollbacks(spec).flatMap(heldPatches).some((patch) => changed.includes(patch))
  );
  const holds = {
    stops: (facts.holds.stops ?? []).filter(({ change }) => !changed.includes(change?.patch ?? "")),
  };
  const own = rollbacks.find(({ metadata }) => metadata.id === id)?.spec;
  if (pinsAllPatches(own) && own?.admitsOtherChanges) return "its rollback finishes first";
  const config = peekResource(after, ClusterMachineConfig, id);
  const reason = pinsAllPatches(own)
    ? RolloutReason.PatchHeld(id, true)
    : findHeldChange(member.metadata, config, { ...facts, rollbacks, holds });
  return reason && `an earlier change cannot be left out of the configuration (${reason.message})`;
}
