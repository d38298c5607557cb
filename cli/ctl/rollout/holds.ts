// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints the pauses that are in effect, below a list and to standard error. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import type { MaintenancePause } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMaintenance,
  GlobalPause,
  RolloutHoldStatus,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import type { ContextsOptions } from "../across_contexts.ts";
import { withState } from "../connect.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { describeHold } from "./render.ts";
import { findLockNote } from "../../../resources/maintenance/skips.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";

const MAX_LINES = 10;

/** A list also works for a role that may not read a type. */
function listIfAllowed<T extends ResourceType>(
  state: State,
  type: T,
): Promise<readonly Resource<T>[]> {
  return findResources(state, type).catch((error) => {
    if (codeOf(error) === "permissionDenied") return [];
    throw error;
  });
}

/** The stored global pause, which may have ended. */
export async function findGlobalPause(state: State): Promise<MaintenancePause | undefined> {
  return (await listIfAllowed(state, GlobalPause))[0]?.spec.pause;
}

/** Prints the global pause, and the pauses of the cluster that the command names, or else of all. */
export async function warnOfHolds(
  options: ContextsOptions & OutputOptions & { readonly cluster?: string | undefined },
  args: readonly (string | undefined)[] = [],
): Promise<void> {
  const isForPeople = options.output !== "name" && !isData(options.output);
  if (!isForPeople || options.contexts || options.allContexts) return;
  await withState(options, async (state) => {
    const [globalPause, clusters, maintenances, statuses] = await Promise.all([
      findGlobalPause(state),
      listIfAllowed(state, Cluster),
      listIfAllowed(state, ClusterMaintenance),
      listIfAllowed(state, RolloutHoldStatus),
    ]);
    // The list itself shows a lock, but not its author and reason.
    const locked = clusters.filter(({ metadata }) =>
      findLockNote(metadata.annotations[ANNOTATION_CLUSTER_LOCKED])
    );
    const held = new Set([...maintenances, ...statuses].map(({ metadata }) => metadata.id));
    if (globalPause === undefined && held.size + locked.length === 0) return;
    // The evaluation of holds loads the cron parser, which must not delay the list.
    const { listActiveHolds } = await import("../../../resources/maintenance/active_holds.ts");
    const named = clusters.find(({ metadata }) => [options.cluster, ...args].includes(metadata.id));
    const lines = listActiveHolds("", { globalPause }, Date.now()).map((hold) =>
      describeHold(hold)
    );
    for (const { metadata: cluster } of locked.filter((each) => (named ?? each) === each)) {
      const holds = listActiveHolds(cluster.id, { cluster }, Date.now());
      lines.push(...holds.map((hold) => describeHold(hold, cluster.id)));
    }
    for (const id of held) {
      if (named !== undefined && named.metadata.id !== id) continue;
      const spec = maintenances.find(({ metadata }) => metadata.id === id)?.spec;
      const rollouts = statuses.find(({ metadata }) => metadata.id === id)?.spec;
      // A closed window is the normal state of a cluster.
      const holds = listActiveHolds(
        id,
        { maintenance: spec && { ...spec, windows: [] }, rollouts },
        Date.now(),
      );
      lines.push(...holds.map((hold) => describeHold(hold, id)));
    }
    for (const line of lines.slice(0, MAX_LINES)) console.error(line);
    if (lines.length > MAX_LINES) console.error('"batuta ctl doctor" lists the other pauses.');
  });
}
