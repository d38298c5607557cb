// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the waiting changes that an urgent change takes past a maintenance window. @module */

import { peekHolds } from "../../../controllers/shared/holds.ts";
import {
  describeRollout,
  patchOfChange,
  readRollouts,
} from "../../../controllers/shared/recorded_rollouts.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { listHolds } from "../../../resources/maintenance/hold.ts";
import {
  changesToTypes,
  clustersOf,
  type Effect,
  type PreviewContext,
  stayingIn,
} from "./context.ts";
import type { Difference } from "./differences.ts";
import { goesAlong } from "../../../controllers/shared/inseparable.ts";

/** One warning for each waiting change that is part of the same configuration. */
export function predictUrgentEffects(
  context: PreviewContext,
  differences: readonly Pick<Difference, "members">[],
): Effect[] {
  if (!context.isUrgent) return [];
  const { before, after, nowMs } = context;
  const own = changesToTypes(context, ConfigPatch).map(({ ref }) => ref.id);
  const patched = differences.flatMap(({ members }) => members);
  return [...clustersOf(context, Cluster, ConfigPatch).keys()].flatMap((cluster) => {
    const holds = listHolds(peekHolds(after, cluster), "request", { nowMs });
    if (!holds.some(({ kind }) => kind === "window")) return [];
    const [from, to] = [before, after].map((state) =>
      peekResource(state, Cluster, cluster)?.spec.kubernetesVersion
    );
    // A Kubernetes upgrade reaches a machine in its configuration, and a Talos upgrade does not.
    const members = from !== to ? stayingIn(context, cluster) : own.length > 0 ? patched : [];
    const machines = new Set(members.map(({ metadata }) => metadata.id));
    return readRollouts(before, cluster)
      .filter((each) => !own.includes(patchOfChange(each.change)))
      .filter((each) => goesAlong(before, each, machines))
      .map((each) => ({
        ref: refOf(Cluster, cluster),
        text: patchOfChange(each.change) === ""
          ? `With --now, the machines also get ${describeRollout(each)}, which is waiting.`
          : `--now will be refused, and the change will wait: ${describeRollout(each)} would go ` +
            "along, because the server cannot tell which patches the machines have. " +
            `Undo it first, or start everything with "${
              ctl("cluster", "window", "open", cluster)
            }".`,
      }));
  });
}
