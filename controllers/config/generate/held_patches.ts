// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Chooses the patches that the generator reads while a rollback holds some of them.
 *
 * A machine that joins meanwhile gets each held patch at its last good version, until the hold ends.
 * A machine that ran before keeps its configuration, and waits (`safety/config_risk/rollback_hold.ts`).
 *
 * @module
 */

import { derived, type FactsOf, one, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import { compilePatch } from "../../../lib/lang/yaml/variables.ts";
import type { PatchSet } from "../../../proto/gen/batuta/incident_pb.ts";
import {
  ConfigRollback,
  effectivePatches,
  heldPatches,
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

/** The patches of a machine. Those in `held` are at their last good version. */
export type Patches = Resource<typeof ClusterMachineConfigPatch> & {
  readonly held?: readonly string[];
};

type Variables = Readonly<Record<string, string>>;

const INPUTS = {
  desired: one(ClusterMachineConfigPatch),
  rollbacks: siblings(ConfigRollback, LABEL_CLUSTER),
  assignment: quiet(one(MachineAssignment)),
  config: quiet(one(ClusterMachineConfig)),
  status: quiet(one(ClusterMachineConfigStatus)),
};

/** The input for the patches that a machine is meant to get, unless they fail on it. */
export const WANTED_PATCHES = derived(
  INPUTS,
  (facts, { metadata }) => wantedPatches(metadata, facts),
);

/** The input for the patches from which a machine's configuration is generated. */
export const EFFECTIVE_PATCHES = derived(
  { wanted: WANTED_PATCHES, rollback: one(ConfigRollback) },
  ({ wanted, rollback }): Patches | undefined =>
    wanted && { ...wanted, ...effectivePatches(wanted, rollback?.spec) },
);

/** The desired patches; for a machine that joins, with each held one at its last good version. */
export function wantedPatches(
  machine: Pick<Metadata, "id" | "labels">,
  { desired, rollbacks, assignment, config, status }: FactsOf<typeof INPUTS>,
): Patches | undefined {
  if (desired === undefined || rollbacks.length === 0) return desired;
  const isRunning = status?.spec.clusterMachineConfigSha256 || status?.spec.applyingSha256;
  // A patch that is held after the machine has joined needs that machine's own rollback.
  const joinedWith = isRunning ? config?.spec.origin?.heldPatches ?? [] : undefined;
  if (joinedWith?.length === 0) return desired;
  if (desired.spec.missingVariables.length > 0) return desired;
  let set = toPatchSet(desired);
  const held = new Set<string>();
  for (const { metadata, spec } of rollbacks) {
    const good = spec.restored ?? spec.proposed;
    if (good === undefined || metadata.id === machine.id) continue;
    const isSameSet = metadata.labels[LABEL_MACHINE_SET] === machine.labels[LABEL_MACHINE_SET];
    for (const id of heldPatches(spec).filter((each) => joinedWith?.includes(each) ?? true)) {
      const failed = sourceOfPatch(spec.failed, id);
      // A deleted patch no longer says to which sets it applied.
      if (sourceOfPatch(set, id) !== failed || failed === undefined && !isSameSet) continue;
      const next = withGoodVersion(set, id, good, assignment?.spec.variables ?? {});
      if (next === undefined) continue;
      set = next;
      held.add(id);
    }
  }
  return held.size === 0 ? desired : { ...withPatchSet(desired, set), held: [...held] };
}

/** Replaces, removes or inserts one patch; `undefined` if its good version needs a missing variable. */
function withGoodVersion(
  set: PatchSet,
  id: string,
  good: PatchSet,
  variables: Variables,
): PatchSet | undefined {
  const [at, goodAt] = [set.ids.indexOf(id), good.ids.indexOf(id)];
  const template = templateOfPatch(good, id);
  const templates = Object.fromEntries(Object.entries(set.templates).filter(([key]) => key !== id));
  // The patch is new, or belonged to the other machine alone.
  if (goodAt < 0 || template === "") {
    if (at < 0) return undefined;
    return { ...set, ids: set.ids.toSpliced(at, 1), texts: set.texts.toSpliced(at, 1), templates };
  }
  const own = template === undefined ? undefined : compilePatch(template)?.(variables);
  if (own?.missing.length) return undefined;
  const earlier = good.ids.slice(0, goodAt);
  const place = at >= 0 ? at : set.ids.findLastIndex((each) => earlier.includes(each)) + 1;
  const secrets = new Set([...set.secrets.split(","), ...good.secrets.split(",")].filter(Boolean));
  return {
    ...set,
    ids: set.ids.toSpliced(place, Number(at >= 0), id),
    texts: set.texts.toSpliced(place, Number(at >= 0), own?.text ?? good.texts[goodAt] ?? ""),
    templates: template === undefined ? templates : { ...templates, [id]: template },
    secrets: [...secrets].join(),
  };
}
