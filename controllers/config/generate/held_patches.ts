// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Chooses the patches that the generator reads while a rollback, a pause or a staged upgrade holds some.
 *
 * A held patch stays at the version that the machine runs, so the hold changes no machine, and other
 * changes roll out beside it. A machine that joins gets the last good version of a rolled back patch.
 * A configuration that still has a held patch is not applied (`safety/config_risk/rollback_hold.ts`).
 *
 * @module
 */

import { createHash } from "node:crypto";
import { derived, type FactsOf, one, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import type { ConfigRollbackSpec, PatchSet } from "../../../proto/gen/batuta/incident_pb.ts";
import {
  AppliedPatches,
  changedPatches,
  ConfigRollback,
  heldPatches,
  isStillDesired,
  listRollbacks,
  outlastsEdit,
  pinsAllPatches,
  sourceOfPatch,
  templateOfPatch,
  toPatchSet,
  withPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { findHold, mayHoldPatches } from "../../../resources/maintenance/hold.ts";
import { withOwnVersion, withVersionOfOther } from "./earlier_patch.ts";
import { CHANGE_HOLDS } from "../../shared/holds.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

/** Why a machine's patches differ from the desired ones. */
export interface PatchHold {
  readonly reason: Reason;
  /** The IDs of the held patches. */
  readonly held: readonly string[];
  /** The patches that are left out too, because they are not valid without the held ones. */
  readonly dependents: readonly string[];
  /** The other patches that change, and could be left out. */
  readonly others: readonly string[];
  readonly desiredTexts: readonly string[];
  /** The dependents are found again when this changes. */
  readonly sha256: string;
}

/** The patches of a machine. */
export type Patches = Resource<typeof ClusterMachineConfigPatch> & {
  readonly hold?: PatchHold;
  /** A held patch is not left out yet, because the machine may just be getting it. */
  readonly isUndecided?: boolean;
};

const INPUTS = {
  desired: one(ClusterMachineConfigPatch),
  rollbacks: siblings(ConfigRollback, LABEL_CLUSTER),
  holds: CHANGE_HOLDS,
  applied: quiet(one(AppliedPatches)),
  assignment: quiet(one(MachineAssignment)),
  config: quiet(one(ClusterMachineConfig)),
  status: quiet(one(ClusterMachineConfigStatus)),
};

type Facts = FactsOf<typeof INPUTS>;
type Machine = Pick<Metadata, "id" | "labels">;

/** A held patch that the machine does not run. */
interface HeldPatch {
  readonly id: string;
  readonly reason: Reason;
  /** The patches with its good version, and whose they are. */
  readonly good: PatchSet;
  readonly owner: "machine" | "sameSet" | "otherSet";
  readonly isDecided: boolean;
}

/** The input for the patches that a machine is meant to get, unless they fail on it. */
export const WANTED_PATCHES = derived(
  INPUTS,
  (facts, { metadata }) => wantedPatches(metadata, facts),
);

/** The input for the patches from which a machine's configuration is generated. */
export const EFFECTIVE_PATCHES = derived(
  INPUTS,
  (facts, { metadata }) => effectivePatches(metadata, facts),
);

/** The wanted patches, or the restored ones during the machine's own rollback. */
export function effectivePatches(machine: Machine, facts: Facts): Patches | undefined {
  const { desired, rollbacks } = facts;
  const own = rollbacks.find(({ metadata }) => metadata.id === machine.id)?.spec;
  if (!desired || !own?.restored || !pinsAllPatches(own)) return wantedPatches(machine, facts);
  return isStillDesired(own, desired) || outlastsEdit(own, desired)
    ? withPatchSet(desired, own.restored)
    : wantedPatches(machine, facts);
}

/** The desired patches, with each held one at its last good version. */
export function wantedPatches(machine: Machine, facts: Facts): Patches | undefined {
  const { desired, rollbacks, holds, config } = facts;
  const hasHolds = rollbacks.length > 0 || mayHoldPatches(holds);
  if (!hasHolds || desired === undefined || desired.spec.missingVariables.length > 0) {
    return desired;
  }
  let set = toPatchSet(desired);
  const found = [
    ...listRolledBackHere(machine, facts),
    ...listRolledBackElsewhere(machine, set, facts),
    ...listStopped(machine, set, facts),
  ];
  const held = new Map<string, HeldPatch>();
  for (const patch of found) {
    const next = patch.isDecided && !held.has(patch.id) && withGoodVersion(set, patch, facts);
    if (!next) continue;
    set = next;
    held.set(patch.id, patch);
  }
  const isUndecided = found.some(({ id, isDecided }) => !isDecided && !held.has(id));
  const [first] = held.values();
  if (first === undefined) return { ...desired, isUndecided };

  const [ids, desiredTexts] = [[...held.keys()], desired.spec.patches];
  const sha256 = createHash("sha256").update(JSON.stringify([ids, desiredTexts])).digest("hex");
  const { origin } = config?.spec ?? {};
  const dependents = origin?.dependentsSha256 === sha256 ? origin.dependentPatches : [];
  const running = runningOf(facts);
  const source = running ? { good: running, owner: "machine" } as const : first;
  for (const id of dependents) set = withGoodVersion(set, { ...source, id }, facts) ?? set;
  const changed = source.owner === "otherSet" ? [] : changedPatches(source.good, set);
  const others = changed.filter((id) => !held.has(id) && !dependents.includes(id));
  // Exactly the same inputs, without the secrets of a held patch, keep the running configuration.
  const isUnchanged = changed.length === 0 && running?.ids.join() === set.ids.join();
  return {
    ...withPatchSet(desired, isUnchanged ? running : set),
    hold: { reason: first.reason, held: ids, dependents, others, desiredTexts, sha256 },
    isUndecided,
  };
}

/** The wait of a machine whose configuration lacks the held patches. */
export function describePatchHold({ reason, held, dependents }: PatchHold): Reason {
  if (dependents.length === 0) return reason;
  const quoted = (ids: readonly string[]) => ids.map((id) => `"${id}"`).join(", ");
  const dependency = `config patch ${quoted(dependents)} is not valid without ${quoted(held)}`;
  return { ...reason, message: `${dependency}: ${reason.message}` };
}

function withGoodVersion(
  set: PatchSet,
  { id, good, owner }: Pick<HeldPatch, "id" | "good" | "owner">,
  { assignment }: Facts,
): PatchSet | undefined {
  return owner === "machine"
    ? withOwnVersion(set, id, good)
    : withVersionOfOther(set, id, good, assignment?.spec.variables ?? {});
}

function runningOf({ applied }: Facts): PatchSet | undefined {
  return applied?.spec.pending ?? applied?.spec.passed;
}

/** Whether the record of the running patches is current, and no call is under way. */
function isRecordCurrent({ applied, status }: Facts): boolean {
  return status?.spec.applyingSha256 === "" &&
    applied?.spec.configSha256 === status.spec.clusterMachineConfigSha256;
}

function wasLeftOut(id: string, { config }: Facts): boolean {
  return config?.spec.origin?.heldPatches.includes(id) === true;
}

function* listRolledBackHere(machine: Machine, { rollbacks, desired }: Facts): Iterable<HeldPatch> {
  const own = rollbacks.find(({ metadata }) => metadata.id === machine.id);
  for (const rollback of listRollbacks(own?.spec)) {
    const good = rollback.restored;
    if (!good || !desired || !isStillDesired(rollback, desired)) continue;
    const reason = RolloutReason.PatchHeld(machine.id, true);
    for (const id of heldPatches(rollback)) {
      yield { id, reason, good, owner: "machine", isDecided: true };
    }
  }
}

function* listRolledBackElsewhere(
  machine: Machine,
  set: PatchSet,
  facts: Facts,
): Iterable<HeldPatch> {
  const { rollbacks, status } = facts;
  const isJoining = !status?.spec.clusterMachineConfigSha256 && !status?.spec.applyingSha256;
  const running = isJoining ? undefined : runningOf(facts);
  const pending = changedPatches(running, set);
  for (const { metadata, spec } of rollbacks) {
    if (metadata.id === machine.id) continue;
    const isSameSet = metadata.labels[LABEL_MACHINE_SET] === machine.labels[LABEL_MACHINE_SET];
    for (const rollback of listRollbacks(spec)) {
      const good = rollback.restored ?? rollback.proposed;
      if (good === undefined) continue;
      const reason = RolloutReason.PatchHeld(metadata.id, rollback.restored !== undefined);
      for (const id of listUnedited(rollback, set, isSameSet)) {
        const isDecided = isJoining || wasLeftOut(id, facts);
        if (running === undefined) {
          // A deleted patch no longer says to which sets it applied.
          const applies = isSameSet || set.ids.includes(id);
          const owner = isSameSet ? "sameSet" : "otherSet";
          if (isDecided && applies) yield { id, reason, good, owner, isDecided };
        } else if (pending.includes(id) && (isDecided || rollback.admitsOtherChanges)) {
          yield {
            id,
            reason,
            good: running,
            owner: "machine",
            isDecided: isDecided || isRecordCurrent(facts),
          };
        }
      }
    }
  }
}

/** The held patches that a set has at their failed version. An edit of one of them releases all. */
function listUnedited(rollback: ConfigRollbackSpec, set: PatchSet, isSameSet: boolean): string[] {
  const isUnedited = (id: string) => sourceOfPatch(set, id) === sourceOfPatch(rollback.failed, id);
  const isShared = (id: string) =>
    set.ids.includes(id) || isSameSet && templateOfPatch(rollback.failed, id) !== "";
  const held = heldPatches(rollback);
  return held.filter(isShared).every(isUnedited) ? held.filter(isUnedited) : [];
}

/** A machine whose change has begun finishes it. */
function* listStopped(machine: Machine, set: PatchSet, facts: Facts): Iterable<HeldPatch> {
  const good = runningOf(facts);
  if (good === undefined) return;
  for (const id of changedPatches(good, set)) {
    const hold = findHold(facts.holds, "includeChange", {
      machine: machine.id,
      change: { kind: "patch", id },
    });
    const isDecided = wasLeftOut(id, facts) || isRecordCurrent(facts);
    if (hold !== undefined) yield { id, reason: hold.blocker, good, owner: "machine", isDecided };
  }
}
