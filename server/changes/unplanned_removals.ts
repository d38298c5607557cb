// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies deletion protection to the deletions that no plan has shown, such as those of `omnictl`
 * and Terraform. A MachineSetNode is marked, so that its removal is judged together with the others.
 * The deletion of a MachineSet or a Link cannot be canceled, so it needs its approval first.
 *
 * @module
 */

import {
  losesTooMany,
  mayHaveData,
} from "../../controllers/clusters/allocation/unplanned_removals.ts";
import {
  riskOfSetRemoval,
  riskOfUnregistering,
} from "../../controllers/safety/risk/unplanned_removals.ts";
import { type Risk, riskIdOf } from "../../controllers/safety/risk_decision.ts";
import { lookupsOf } from "../../controllers/shared/state_lookups.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { sh } from "../../lib/base/shell.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { type Metadata, type Ref, refOf } from "../../lib/cosi/resource.ts";
import type { State, WriteOptions } from "../../lib/cosi/state/state.ts";
import { draftOf, listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../resources/cluster/deletion_protection.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { unplannedStageOf, withUnplannedStage } from "../../resources/cluster/node_removal.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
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

function listNodes(state: StateView, set: Metadata): Metadata[] {
  return listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.id }).map(({ metadata }) =>
    metadata
  );
}

/** Whether no plan or approval has removed the node. */
function lacksConsent(node: Metadata): boolean {
  return node.phase === "running" || unplannedStageOf(node) !== undefined;
}

function requireApproval(state: StateView, set: Metadata, action: string, risk: Risk): void {
  const id = riskIdOf(set.labels[LABEL_CLUSTER] ?? "", risk);
  if (peekResource(state, RiskAcknowledgement, id)?.metadata.phase === "running") return;
  // Omni's client takes "failedPrecondition" for a conflict, and would retry.
  throw new CodedError(
    "invalidArgument",
    `Cannot ${action} without an approval: ${risk.reason.message}; ` +
      `${risk.advice}, or run "${sh`batuta ctl rollout approve ${id}`}" and delete it again`,
  );
}

function checkSetRemoval(state: StateView, ref: Ref): void {
  const set = findRunning(state, ref, MachineSet);
  if (set === undefined) return;
  const nodes = listNodes(state, set).filter((node) =>
    lacksConsent(node) && isProtectedNode(state, node)
  );
  if (nodes.length === 0) return;
  requireApproval(state, set, `delete machine set "${set.id}"`, riskOfSetRemoval(set.id, nodes));
}

/** The deletion of a Link, or of its Machine, takes a member out of its cluster at once. */
function checkUnregistering(state: StateView, { type, id }: Ref): void {
  if (type !== Link.type && type !== Machine.type) return;
  const { find, isLeaving } = lookupsOf(state);
  const isRegistered = (machine: string): boolean =>
    find(Link, machine) !== undefined && !isLeaving(Link, machine);
  const node = find(MachineSetNode, id)?.metadata;
  if (!isProtectedNode(state, node) || !lacksConsent(node) || !isRegistered(id)) return;
  const set = findRunning(
    state,
    refOf(MachineSet, node.labels[LABEL_MACHINE_SET] ?? ""),
    MachineSet,
  );
  if (set === undefined) return;
  const members = listNodes(state, set).filter(lacksConsent);
  const staying =
    members.filter((other) =>
      other.id !== id && !isLeaving(MachineSetNode, other.id) && isRegistered(other.id)
    ).length;
  if (!losesTooMany(set, { staying, leaving: members.length - staying })) return;
  requireApproval(state, set, `remove machine "${id}"`, riskOfUnregistering(set, node));
}

/**
 * Checks an unplanned deletion that cannot be canceled.
 *
 * @throws CodedError if a protected cluster would lose too many machines, and that is not approved.
 */
export function checkUnplannedRemoval(state: StateView, ref: Ref): void {
  checkSetRemoval(state, ref);
  checkUnregistering(state, ref);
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
      const isRemoval = verb === "teardown" || verb === "destroy" ||
        draft?.metadata.phase === "tearingDown";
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
