// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides by the effect table whether a pending configuration change may roll out in waves. @module */

import type { Found } from "../../../lib/cosi/inputs.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { impactOf, type SettingChange } from "../../../talos/config/effects/settings.ts";
import {
  CONTROL_PLANE_ENTRIES_EFFECT,
  WORKER_ENDPOINT_EFFECT,
} from "../../../talos/config/effects/table.ts";
import { findChanges, hashOf } from "../../safety/probes/deferred.ts";
import type { WaveChange } from "./waves.ts";

/** By desired configuration, because a waiting set is polled. */
const KNOWN = new WeakMap<Metadata, { applied: string; change: WaveChange | undefined }>();

/** The change that a machine waits for; absent if it may take the machine down. */
export function findWaveChange(
  config: Found<typeof ClusterMachineConfig>,
  status: Found<typeof ClusterMachineConfigStatus>,
): WaveChange | undefined {
  // A machine that has begun its change and returned its slot may have done so for a reboot.
  if (!config?.spec.data.length || !status || status.spec.applyingSha256 !== "") return undefined;
  // The stored configuration does not show all that such a machine runs.
  if (status.spec.drift?.isPartial) return undefined;
  const applied = status.spec.clusterMachineConfigSha256;
  const known = KNOWN.get(config.metadata);
  if (known?.applied === applied) return known.change;
  const change = waveChangeOf(findChanges(config.spec.data, status));
  KNOWN.set(config.metadata, { applied, change });
  return change;
}

/** Classifies the changed settings of a machine; absent if they reboot or drain it. */
export function waveChangeOf(changes: readonly SettingChange[]): WaveChange | undefined {
  const takesDown = (change: SettingChange): boolean =>
    change.effect.reboot !== undefined || /taints$/i.test(change.id) && evicts(change);
  if (changes.some(takesDown)) return undefined;
  if (isRouteStep(changes)) return ROUTE_CHANGE;
  return {
    key: keyOf(changes),
    reverts: keyOf(changes.map((each) => ({ ...each, before: each.after, after: each.before }))),
    isInert: changes.every(({ effect }) => effect.isInert && effect.timing !== "serviceRestart"),
    impact: impactOf(changes),
  };
}

/**
 * A worker gets its host entries and then their name as its endpoint. It is up to date only after
 * both, so waves would never grow if each step counted as a change of its own.
 */
const ROUTE_CHANGE: WaveChange = { key: "worker endpoint", isInert: false };

function isRouteStep(changes: readonly SettingChange[]): boolean {
  const own = changes.filter(({ id }) => !id.endsWith(".bootTimeout"));
  return own.length > 0 &&
    own.every(({ effect, before }) =>
      effect === WORKER_ENDPOINT_EFFECT || effect === CONTROL_PLANE_ENTRIES_EFFECT && before === ""
    );
}

function keyOf(changes: readonly SettingChange[]): string {
  return hashOf(changes.map((change) => `${change.id} ${differenceOf(change)}`).sort().join("\n"));
}

function evicts(change: SettingChange): boolean {
  return differenceOf(change).some((item) => item.startsWith("+") && item.includes("NoExecute"));
}

/** The items that a value gains and loses. A new label is one change, whatever labels a machine has. */
function differenceOf({ before, after }: SettingChange): string[] {
  const itemsOf = (value: string) => new Set(value.split(/[,[\]{}]/).filter(Boolean));
  const [old, wanted] = [itemsOf(before), itemsOf(after)];
  const items = [
    ...wanted.difference(old).values().map((item) => `+${item}`),
    ...old.difference(wanted).values().map((item) => `-${item}`),
  ];
  return items.length > 0 ? items : [after];
}
