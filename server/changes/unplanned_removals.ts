// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies deletion protection to the deletions of MachineSets and Links that have no consent, such as
 * those of `omnictl` and Terraform. They cannot be canceled, so they need their approval first.
 *
 * @module
 */

import {
  isRegistered,
  losesTooMany,
  type LossClock,
  mayHaveData,
  readSetLosses,
} from "../../controllers/clusters/allocation/counted_removals.ts";
import {
  riskOfSetRemoval,
  riskOfUnregistering,
} from "../../controllers/safety/risk/unplanned_removals.ts";
import { type Risk, riskIdOf } from "../../controllers/safety/risk_decision.ts";
import { lookupsOf } from "../../controllers/shared/state_lookups.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { type Metadata, type Ref, refOf } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../resources/cluster/deletion_protection.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { lacksConsent } from "../../resources/cluster/wipe_consent.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { RISK_POLICY_ID, RiskAcknowledgement, RiskPolicy } from "../../resources/risk/risk.ts";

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

/** Whether nothing has allowed the wipe of the node's machine. */
function needsConsent(node: Metadata): boolean {
  return node.phase === "running" || lacksConsent(node);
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
    needsConsent(node) && isProtectedNode(state, node)
  );
  if (nodes.length === 0) return;
  requireApproval(state, set, `delete machine set "${set.id}"`, riskOfSetRemoval(set.id, nodes));
}

/** The deletion of a Link, or of its Machine, takes a member out of its cluster at once. */
function checkUnregistering(state: StateView, { type, id }: Ref, clock: LossClock): void {
  if (type !== Link.type && type !== Machine.type) return;
  const { find, isLeaving } = lookupsOf(state);
  const node = find(MachineSetNode, id)?.metadata;
  if (!isProtectedNode(state, node) || !needsConsent(node) || !isRegistered(state, id)) return;
  const set = findRunning(
    state,
    refOf(MachineSet, node.labels[LABEL_MACHINE_SET] ?? ""),
    MachineSet,
  );
  if (set === undefined) return;
  const leaving = listNodes(state, set).filter((other) =>
    needsConsent(other) && (other.id === id || isLeaving(MachineSetNode, other.id))
  );
  if (!losesTooMany(readSetLosses(state, set, clock), leaving)) return;
  requireApproval(state, set, `remove machine "${id}"`, riskOfUnregistering(set, node));
}

/**
 * Checks a deletion that has no consent, and cannot be canceled.
 *
 * @throws CodedError if a protected cluster would lose too many machines, and that is not approved.
 */
export function checkUnplannedRemoval(state: StateView, ref: Ref, clock: LossClock): void {
  checkSetRemoval(state, ref);
  checkUnregistering(state, ref, clock);
}

/** Extends the policy of the state service, none of whose deletions has a consent. */
export function withDeletionProtection(
  policy: AccessPolicy,
  state: StateView,
  clock: LossClock,
): AccessPolicy {
  return {
    ...policy,
    check(verb, target, caller, draft) {
      policy.check(verb, target, caller, draft);
      // Older clients start a deletion with an update.
      const isRemoval = verb === "teardown" || verb === "destroy" ||
        draft?.metadata.phase === "tearingDown";
      if (!isRemoval) return;
      checkUnplannedRemoval(state, { ...target, id: target.id ?? "" }, clock);
    },
  };
}
