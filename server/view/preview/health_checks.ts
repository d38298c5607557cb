// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of a change that removes health checks. @module */

import { listRemovedChecks } from "../../../controllers/safety/evidence/check_changes.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { changesToTypes, type Effect, type PreviewContext } from "./context.ts";
import { peekClusterChecks } from "../../../controllers/safety/evidence/cluster_checks.ts";

/** One warning for each check that a remaining cluster loses. */
export function predictRemovedChecks(context: PreviewContext): Effect[] {
  return changesToTypes(context, Cluster).flatMap(({ ref }) => {
    if (context.after.peek(ref)?.metadata.phase !== "running") return [];
    const [before, after] = [context.before, context.after]
      .map((state) => peekClusterChecks(state, ref.id));
    return listRemovedChecks(before, after).map((name) => ({
      ref,
      text: `Removes the health check ${name}: machines of ${ref.id} no longer wait for it.`,
    }));
  });
}
