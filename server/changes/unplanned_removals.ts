// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies deletion protection to the deletions that no plan has shown, such as those of `omnictl`
 * and Terraform. A MachineSetNode is marked, so that its removal is judged together with the others.
 * The deletion of a MachineSet cannot be canceled, so it needs its approval first.
 *
 * @module
 */

import { mayHaveData } from "../../controllers/clusters/allocation/unplanned_removals.ts";
import { riskOfSetRemoval } from "../../controllers/safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../controllers/safety/risk_decision.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { sh } from "../../lib/base/shell.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { Metadata, Ref } from "../../lib/cosi/resource.ts";
import type { State, WriteOptions } from "../../lib/cosi/state/state.ts";
import { draftOf, listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../resources/cluster/deletion_protection.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { unplannedStageOf, withUnplannedStage } from "../../resources/cluster/node_removal.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { RISK_POLICY_ID, RiskAcknowledgement, RiskPolicy } from "../../resources/risk/risk.ts";
import { isBrowser } from "../api/browsers.ts";

/** The stored metadata, if the resource is of this type and is not being deleted. */
function findRunning(
  state: StateView,
  ref: Ref,
  { type }: Pick<Ref, "type">,
): Metadata | undefined {
  const metadata = ref.type === type ? state.peek(ref)?.metadata : undefined;
  return metadata?.phase === "running" ? metadata : undefined;
}

function isProtectedNode(state: StateView, node: Metadata | undefined): node is Metadata {
  return node !== undefined &&
    mayHaveData(state, node.id) &&
    protectsMachines(
      peekResource(state, Cluster, node.labels[LABEL_CLUSTER] ?? "")?.metadata,
      peekResource(state, RiskPolicy, RISK_POLICY_ID),
    );
}

/**
 * Checks an unplanned deletion.
 *
 * @throws CodedError if it is that of a MachineSet with protected machines, and is not approved.
 */
export function checkUnplannedRemoval(state: StateView, ref: Ref): void {
  const set = findRunning(state, ref, MachineSet);
  if (set === undefined) return;
  const nodes = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.id })
    .map(({ metadata }) => metadata)
    .filter((node) => node.phase === "running" || unplannedStageOf(node) !== undefined)
    .filter((node) => isProtectedNode(state, node));
  if (nodes.length === 0) return;
  const risk = riskOfSetRemoval(set.id, nodes);
  const id = riskIdOf(set.labels[LABEL_CLUSTER] ?? "", risk);
  if (peekResource(state, RiskAcknowledgement, id)?.metadata.phase === "running") return;
  // Omni's client takes "failedPrecondition" for a conflict, and would retry.
  throw new CodedError(
    "invalidArgument",
    `Cannot delete machine set "${set.id}" without an approval: ${risk.reason.message}; ` +
      `${risk.advice}, or run "${sh`batuta ctl rollout approve ${id}`}" and delete it again`,
  );
}

/** The metadata of a node's unplanned removal, with the mark if the node is protected. */
export function asUnplanned(state: StateView, removed: Metadata): Metadata {
  return isProtectedNode(state, removed) ? withUnplannedStage(removed, "pending") : removed;
}

/** Starts an unplanned deletion, like `State.teardown`. The mark and the phase are one write. */
export function tearDownUnplanned(
  state: State & StateView,
  ref: Ref,
  options: WriteOptions = {},
): Promise<boolean> {
  return retryOnConflict(async () => {
    const node = findRunning(state, ref, MachineSetNode);
    if (!isProtectedNode(state, node)) return await state.teardown(ref, options);
    const next = withUnplannedStage({ ...node, phase: "tearingDown" }, "pending");
    const { metadata } = await state.update(draftOf(MachineSetNode, next, { spec: {} }), options);
    return metadata.finalizers.length === 0;
  });
}

/**
 * Extends the policy of the state service. The web interface has shown a plan, and is exempt. That
 * grants nothing: a caller who may delete may also approve.
 */
export function withDeletionProtection(
  policy: AccessPolicy,
  state: State & StateView,
): AccessPolicy {
  return {
    ...policy,
    check(verb, target, caller, draft) {
      policy.check(verb, target, caller, draft);
      // Older clients start a deletion with an update.
      const isRemoval = verb === "teardown" || draft?.metadata.phase === "tearingDown";
      if (!isRemoval || isBrowser(caller)) return;
      checkUnplannedRemoval(state, { ...target, id: target.id ?? "" });
    },
    complete(sent, caller) {
      const draft = policy.complete?.(sent, caller) ?? sent;
      const { metadata } = draft;
      const isMarked = metadata.phase === "tearingDown" && !isBrowser(caller) &&
        isProtectedNode(state, findRunning(state, metadata, MachineSetNode));
      return isMarked ? { ...draft, metadata: withUnplannedStage(metadata, "pending") } : draft;
    },
    teardown: (ref, caller, options) =>
      ref.type !== MachineSetNode.type || isBrowser(caller)
        ? undefined
        : tearDownUnplanned(state, ref, options),
  };
}
