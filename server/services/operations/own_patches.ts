// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the configuration of a replaced machine that its successor does not get. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE, LABEL_MACHINE } from "../../../resources/labels.ts";

const NAMED = 20;

/**
 * They are not copied: a host name or an address would collide with that of the old machine, which
 * runs until its successor is ready.
 */
export function describeOwnPatches(state: StateView, id: string, cluster: string): string[] {
  const ids = new Set(
    [
      ...listResources(state, ConfigPatch, {
        [LABEL_CLUSTER_MACHINE]: id,
        [LABEL_CLUSTER]: cluster,
      }),
      ...listResources(state, ConfigPatch, { [LABEL_MACHINE]: id }),
    ].filter(({ metadata }) => metadata.phase === "running").map(({ metadata }) => metadata.id),
  );
  if (ids.size === 0) return [];
  return [
    `its own config patches stay behind: ${listedNames([...ids], NAMED)}; if the successor needs ` +
    `one, first create it with "${sh`batuta ctl patch create NAME -c ${cluster} --machine SUCCESSOR -f FILE`}"`,
  ];
}
