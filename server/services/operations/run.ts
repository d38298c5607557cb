// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the operations that every client shares: scaling, upgrading, reverting and the rollout verbs.
 *
 * An operation only computes changes from the current state. The change set then authorizes, plans,
 * writes and records them as the caller's own.
 *
 * @module
 */

import { create, equals } from "@bufbuild/protobuf";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { createKeyedLock } from "../../../lib/base/keyed_lock.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { notFound } from "../../../lib/cosi/state/rules.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  type ApplyChangesReply,
  ApplyChangesReplySchema,
  type ChangePlan,
  type RunRequest,
} from "../../../proto/gen/batuta/change_set_pb.ts";
import { ActionSchema, type Change, ChangeSchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { ChangeSets } from "../../changes/change_sets.ts";
import { getReadable, type HistorySources } from "../../changes/history/readable.ts";
import { createFilteredView, readRef } from "../../view/filtered_view.ts";
import type { Requester } from "../../view/preview/trial.ts";
import type { Expansion } from "./expansion.ts";
import { expandRevert } from "./revert.ts";
import { acknowledgementOf } from "./rollout_approve.ts";
import { expandRolloutVerb } from "./rollout_verbs.ts";
import { keepsControlPlane, planScaling } from "./scale.ts";
import { readClusterFacts, readInventory } from "./scale_facts.ts";
import { expandUpgrade } from "./upgrade.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { findByName } from "../../../resources/templates/free_machines.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";

/** The dependencies of the operations. */
export interface RunOptions extends HistorySources {
  readonly changeSets: ChangeSets;
  readonly clock: Pick<Clock, "nowMs">;
  /** Returns the problems that the Kubernetes pre-checks find for a version. */
  readonly preCheck: (cluster: string, version: string, signal: AbortSignal) => Promise<string[]>;
}

/** How often an operation starts again because a controller has changed one of its resources. */
const MAX_ATTEMPTS = 5;

function getCluster(
  { authorizer, state }: RunOptions,
  caller: Caller,
  id: string,
): Resource<typeof Cluster> {
  if (id === "") throw new CodedError("invalidArgument", 'The operation has no "cluster"');
  const ref = readRef(refOf(Cluster, id));
  authorizer.allow(caller, "get", ref);
  const cluster = peekResource(state, Cluster, id);
  if (cluster === undefined) throw notFound(ref);
  if (cluster.metadata.phase === "running") return cluster;
  throw new CodedError("notFound", `Cluster "${id}" is being removed`);
}

async function expand(
  options: RunOptions,
  { operation }: RunRequest,
  requester: Requester,
): Promise<Expansion> {
  const { authorizer, state, clock, preCheck } = options;
  const { caller } = requester;
  const view = createFilteredView(authorizer, state, caller);
  if (operation.case === undefined) {
    throw new CodedError(
      "invalidArgument",
      'The request has none of "scale", "upgrade", "revert" and "rollout"',
    );
  }
  if (operation.case === "revert") {
    return expandRevert(view, getReadable(options, caller, operation.value.change));
  }
  if (operation.case === "rollout") {
    const principal = authorizer.principalOf(caller);
    return expandRolloutVerb({
      request: operation.value,
      state,
      view,
      nowMs: clock.nowMs(),
      author: principal.kind === "anonymous" ? "" : nameOf(principal.identity),
      requireOperator: (cluster) => authorizer.require(principal, "Operator", cluster),
      readChange: (number) => getReadable(options, caller, number),
    });
  }
  const cluster = getCluster(options, caller, operation.value.cluster);
  if (operation.case === "upgrade") {
    return expandUpgrade(
      state,
      cluster,
      operation.value,
      clock.nowMs(),
      (id, version) => preCheck(id, version, requester.signal),
    );
  }
  const { role } = authorizer.permissionsOn(authorizer.principalOf(caller), cluster.metadata.id);
  const inventory = () => readInventory(state, view, satisfies(role, "Operator"));
  const words = operation.value.add;
  const add = words.every(parseMachineId) ? words : findByName(await inventory(), words);
  const facts = readClusterFacts(state, cluster, clock.nowMs());
  const changes = await planScaling(facts, { ...operation.value, add }, inventory);
  return {
    changes,
    precondition: keepsControlPlane(state, facts, changes),
    // Nobody reads the autoscaler's plan: the limits of the set are the consent. The controllers
    // still hold a machine that has a risk.
    ...operation.value.autoscaleBy !== undefined && { isForced: true, consent: "autoscaler" },
  };
}

function isValid({ resources }: ChangePlan): boolean {
  return resources.every(({ outcome }) => outcome !== "refused");
}

async function runOnce(
  { changeSets }: RunOptions,
  { dryRun, fingerprint, acceptRisks, operation }: RunRequest,
  { changes: own, notes = [], isForced = false, accepts, check, precondition, consent }: Expansion,
  requester: Requester,
): Promise<ApplyChangesReply> {
  const withAcknowledgements = (
    ids: readonly string[],
  ) => [...own, ...[...new Set(ids)].map((id) => acknowledgementOf(id))];
  let changes = withAcknowledgements(acceptRisks);
  const owners = changeSets.owners(own, requester);
  // Only a pause may differ from its review: it stops changes.
  const isPause = operation.case === "rollout" && operation.value.verb === "pause";
  const reviewed = isPause ? "" : fingerprint;
  const needsPlan = dryRun || accepts || check;
  let plan = needsPlan ? await changeSets.plan(changes, requester) : undefined;
  if (plan !== undefined && isValid(plan)) await check?.();
  const accepted = accepts?.(plan?.preview?.risks ?? []).map(({ id }) => id) ?? [];
  if (accepted.length > 0) {
    changes = withAcknowledgements([...acceptRisks, ...accepted]);
    if (dryRun) plan = await changeSets.plan(changes, requester);
  }
  if (isForced && plan?.preview !== undefined && isValid(plan)) plan.preview.problems = [];
  const reply = dryRun ? create(ApplyChangesReplySchema, { plan }) : await changeSets.apply(
    changes,
    { ...requester, ...precondition && { precondition } },
    { force: isForced, fingerprint: isForced ? reviewed : fingerprint, consent },
  );
  const ref = reply.plan?.resources[0]?.ref;
  reply.plan?.preview?.actions.push(
    ...notes.map((note) => create(ActionSchema, { ...note, isWarning: note.weight === undefined })),
    ...owners.map((text) => create(ActionSchema, { ref, text, isWarning: true })),
  );
  return { ...reply, changes };
}

function isSame(a: readonly Change[], b: readonly Change[]): boolean {
  return a.length === b.length && a.every((each, at) => b[at] && equals(ChangeSchema, each, b[at]));
}

/** Creates the handler of `ChangeSetService.Run`. */
export function createRunner(
  options: RunOptions,
): (request: RunRequest, requester: Requester) => Promise<ApplyChangesReply> {
  const turns = createKeyedLock();
  const run = async (request: RunRequest, requester: Requester) => {
    let expansion = await expand(options, request, requester);
    for (let attempt = 1;; attempt++) {
      const reply = await runOnce(options, request, expansion, requester);
      const hasFailed = reply.failure !== undefined || reply.plan?.preview?.problems.length !== 0;
      if (!hasFailed || reply.written.length > 0 || attempt === MAX_ATTEMPTS) return reply;
      const next = await expand(options, request, requester);
      if (isSame(expansion.changes, next.changes)) return reply;
      expansion = next;
    }
  };
  return (request, requester) => {
    const { operation, dryRun } = request;
    if (dryRun || operation.case !== "scale") return run(request, requester);
    // Two scalings to one size must not each add the missing machines.
    const { metadata } = getCluster(options, requester.caller, operation.value.cluster);
    return turns(metadata.id, () => run(request, requester));
  };
}
