// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the differences of a git source with its account, and applies those without a hold. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import {
  type TemplateChange,
  withAwaitedDeletions,
} from "../../../resources/templates/template_change.ts";
import { type Actor, type ChangePort, MAX_CHANGES } from "../../shared/change_port.ts";
import { type Difference, type Hold, refusalOf } from "./differences.ts";
import { findHolds, type Permission } from "./holds.ts";

interface Ports {
  readonly changes: ChangePort;
  readonly state: StateView;
}

/** The differences with their holds, and the plan of the changes that may be written. */
export interface Review {
  readonly differences: readonly Difference[];
  readonly diffs: ReadonlyMap<TemplateChange, string>;
  readonly allowed: readonly TemplateChange[];
  readonly fingerprint: string;
}

/** After a conflict, the engine compares again at once. */
function checkCurrent(state: StateView, changes: readonly TemplateChange[]): void {
  const isStale = changes.some(({ verb, resource: { metadata } }) =>
    verb === "update" && metadata.version > 0 &&
    state.peek(metadata)?.metadata.version !== metadata.version
  );
  if (isStale) throw new CodedError("conflict", "A resource changed during the sync");
}

/** Refuses a role swap before its wipes, if the machines could not join their new sets afterwards. */
async function refuseDeferred(
  port: ChangePort,
  difference: Difference,
  allowed: readonly TemplateChange[],
  actor: Actor,
): Promise<Hold | undefined> {
  const { deferred = [], file } = difference;
  const startsSwap = deferred.some(({ resource, after }) =>
    resource.metadata.type === MachineSetNode.type && after.some(({ phase }) => phase === "running")
  );
  if (!startsSwap) return undefined;
  const later = withAwaitedDeletions(deferred);
  const { preview } = await port.plan([...allowed, ...later].map(changeMessageOf), actor);
  const errors = (preview?.problems ?? []).filter(({ change }) => change >= allowed.length).map((
    { change, text },
  ) => ({ file, line: 0, ...later[change - allowed.length]?.source, message: text }));
  return errors.length > 0 ? refusalOf(difference, errors) : undefined;
}

/** Plans again without the held differences until the rest is valid by itself. */
export async function reviewDifferences(
  { changes, state }: Ports,
  differences: readonly Difference[],
  permission: Permission,
  actor: Actor,
  earlier?: Review,
): Promise<Review> {
  const diffs = new Map(earlier?.diffs);
  while (true) {
    const open = differences.filter(({ hold, changes }) => !hold && changes.length > 0);
    const allowed = open.flatMap(({ changes }) => changes);
    if (open.length === 0) return { differences, diffs, allowed, fingerprint: "" };
    if (allowed.length > MAX_CHANGES) {
      const reason = GitSourceReason.GitLimitExceeded(
        `the commit needs ${allowed.length} changes, more than the limit of ${MAX_CHANGES}`,
      );
      differences = differences.map((each) =>
        open.includes(each) ? { ...each, hold: { reason } } : each
      );
      continue;
    }
    const plan = await changes.plan(allowed.map(changeMessageOf), actor);
    if (plan.preview?.problems.length) checkCurrent(state, allowed);
    allowed.forEach((change, index) => diffs.set(change, plan.resources[index]?.diff ?? ""));
    // A commit that replaces a cluster must not delete the old one while the new one is refused.
    const allowDestructive = permission.allowDestructive && !differences.some(({ hold }) => hold);
    const holds = findHolds(open, plan, { ...permission, allowDestructive });
    for (const [at, each] of plan.preview?.problems.length ? [] : open.entries()) {
      holds[at] = await refuseDeferred(changes, each, allowed, actor) ?? holds[at];
    }
    if (!holds.some(Boolean)) return { differences, diffs, allowed, fingerprint: plan.fingerprint };
    differences = differences.map((each) => ({
      ...each,
      hold: each.hold ?? holds[open.indexOf(each)],
    }));
  }
}

/** Writes exactly the reviewed plan. Returns why writing stopped, if it did. */
export async function applyReview(
  { changes, state }: Ports,
  { allowed, fingerprint }: Review,
  actor: Actor,
): Promise<string | undefined> {
  const { plan, failure } = await changes.apply(allowed.map(changeMessageOf), actor, {
    fingerprint,
    consent: "git-source",
  });
  const problem = plan?.preview?.problems[0] ?? failure;
  if (problem !== undefined) checkCurrent(state, allowed);
  return problem?.text;
}
