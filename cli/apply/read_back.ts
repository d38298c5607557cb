// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks every node whether it runs its file. An empty list of operations does not prove that. @module */

import { formatError } from "../../lib/base/errors.ts";
import { attempt, stopped, type Timing, waitUntil } from "./ending.ts";
import type { ApplyPlan, PlannedNode } from "./plan.ts";
import type { ApplyNode, ApplyPorts } from "./ports.ts";
import { runsInstaller } from "./versions.ts";

/** Talos learns of a restarted static pod only at its next poll, and may then call the node unready. */
const READ_BACK_MS = 2 * 60_000;
const POLL_MS = 2_000;

/** Why a node is not as the plan wants it. The run is not to blame for one that was unready before. */
export function findMismatch(
  { talos }: ApplyPlan,
  { id, name, text, isReady }: PlannedNode,
  found: ApplyNode | undefined,
): string | undefined {
  if (found === undefined) return `${name} does not answer`;
  if (found.config !== text) return `${name} does not run its file`;
  if (found.storedConfig !== text) return `${name} has not stored its file for the next boot`;
  const installer = talos?.installers.get(id);
  if (installer && !runsInstaller(found, installer)) {
    return `${name} does not run ${installer.image}`;
  }
  return isReady && !found.isReady ? `${name} is no longer ready` : undefined;
}

/**
 * Returns the nodes as they are now. An unready one gets time, because the files may be its repair.
 *
 * @throws Ending if one differs from the plan.
 */
export async function readBack(
  plan: ApplyPlan,
  ports: Pick<ApplyPorts, "inspect">,
  timing: Timing,
): Promise<readonly ApplyNode[]> {
  let nodes: readonly ApplyNode[] = [];
  let problems: string[] = [];
  await waitUntil(timing, READ_BACK_MS, async () => {
    const seen = await attempt(ports.inspect());
    nodes = seen instanceof Error ? [] : seen.nodes;
    const byId = new Map(nodes.map((node) => [node.id, node]));
    problems = seen instanceof Error
      ? [formatError(seen)]
      : plan.nodes.flatMap((node) => findMismatch(plan, node, byId.get(node.id)) ?? []);
    return problems.length === 0 && nodes.every(({ isReady }) => isReady);
  }, POLL_MS);
  if (problems.length > 0) {
    throw stopped(`at the end of the run, ${problems.slice(0, 3).join("; ")}`);
  }
  return nodes;
}
