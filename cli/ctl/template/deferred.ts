// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hands the server the changes of a sync that must wait for a deletion. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, newMetadata } from "../../../lib/cosi/typed.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { RolloutBlocker_Kind as Blocker } from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import type { ChangeSet } from "../../../resources/templates/change_set.ts";
import { withAwaitedDeletions } from "../../../resources/templates/template_change.ts";
import { DeferredChangeSet } from "../../../resources/cluster/deferred_changes.ts";
import type { Server } from "../answers.ts";
import { acrossRestarts } from "../live_view.ts";
import { applyChange, deleteChange, planChanges } from "../plan/change_set.ts";
import { checkEnding, followRollout, MEMBERSHIP_GRACE_MS } from "../rollout/follow.ts";

/** The write that replaces what an earlier sync of the cluster has left to do. */
export async function storeDeferred(
  state: State,
  { cluster, deferred }: ChangeSet,
): Promise<Change[]> {
  if (deferred.length === 0) {
    const stored = await findResource(state, DeferredChangeSet, cluster);
    return stored ? [deleteChange(stored.metadata)] : [];
  }
  const entries = deferred.map((each) => ({
    change: changeMessageOf(each),
    after: each.after.map((ref) => refOf(ref, ref.id)),
    version: BigInt(each.verb === "delete" ? each.resource.metadata.version : 0),
  }));
  const metadata = newMetadata(DeferredChangeSet, cluster);
  return [applyChange(draftOf(DeferredChangeSet, metadata, { spec: { entries } }))];
}

/**
 * Adds the refusals, risks and installations of the deferred changes to the plan, because nobody is
 * asked when the server applies them.
 */
export async function addDeferredEffects(
  channel: Channel,
  plan: ChangePlan,
  changes: readonly Change[],
  sets: readonly ChangeSet[],
): Promise<void> {
  const deferred = sets.flatMap(({ deferred }) => deferred);
  if (deferred.length === 0 || plan.preview?.problems.length !== 0) return;
  const later = withAwaitedDeletions(deferred);
  const whole = await planChanges(channel, [...changes, ...later.map(changeMessageOf)]);
  for (const problem of whole.preview?.problems ?? []) {
    const source = later[problem.change - changes.length]?.source;
    const text = source ? `${source.file}:${source.line}: ${problem.text}` : problem.text;
    plan.preview.problems.push({ ...problem, text });
  }
  const { actions, risks } = plan.preview;
  const joining = new Set(
    deferred.flatMap(({ resource: { metadata } }) =>
      metadata.type === MachineSetNode.type ? metadata.id : []
    ),
  );
  const shown = new Set(actions.map(({ text }) => text));
  const isNew = (id: string): boolean => id in (whole.preview?.installDisks ?? {});
  const arrivals = whole.preview?.actions.filter(({ text, machines }) =>
    !shown.has(text) && machines.some((id) => joining.has(id) || isNew(id))
  );
  actions.push(...arrivals ?? []);
  const known = new Set(risks.map(({ id }) => id));
  risks.push(...whole.preview?.risks.filter(({ id }) => !known.has(id)) ?? []);
  Object.assign(plan.hostnames, whole.hostnames);
  plan.resources.push(...whole.resources.filter(({ outcome }) => outcome === "refused"));
}

/**
 * Waits until the server has applied a cluster's deferred changes.
 *
 * @throws CodedError at `untilMs`, if they are refused, or if a machine has not joined its new set.
 */
export async function awaitDeferred(
  server: Server,
  { cluster, deferred }: ChangeSet,
  untilMs: number,
): Promise<void> {
  if (deferred.length === 0) return;
  const state = acrossRestarts(server.state, untilMs);
  const ending = await followRollout(server, cluster, {
    untilMs,
    isReached: async () =>
      await findResource(server.state, DeferredChangeSet, cluster) === undefined,
    findStop({ blockers }) {
      const refusal = blockers.find(({ kind, isFailure }) =>
        kind === Blocker.READINESS && isFailure
      );
      return refusal && { message: oneLine(refusal.message), graceMs: MEMBERSHIP_GRACE_MS };
    },
  });
  checkEnding(ending, "The sync", cluster);
  for (const { resource: { metadata: { type, id, labels } } } of deferred) {
    if (type !== MachineSetNode.type) continue;
    const set = labels[LABEL_MACHINE_SET];
    const node = await findResource(state, MachineSetNode, id);
    if (node?.metadata.labels[LABEL_MACHINE_SET] === set) continue;
    throw new CodedError(
      "aborted",
      `Machine ${id} has not joined set ${set}, because somebody has canceled its removal or ` +
        'changed the cluster; "batuta ctl template diff" shows what is left',
    );
  }
}
