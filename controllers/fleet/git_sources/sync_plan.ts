// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the status of a git source and its next action.
 *
 * The inventory lists a resource before its first write. A sync that is interrupted therefore still
 * owns the resources that it created, and the next sync writes the rest. In the same way, the status
 * takes a cluster from a staged upgrade before the sync changes its versions.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { withoutJumpMs } from "../../../lib/base/clock.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import {
  type GitClusterPatches,
  type GitHeldResource,
  GitHeldResourceSchema,
  type GitRevertedVersions,
  type GitSourceConfig,
  type GitSourceStatusSpec,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import { findSourcePause, intervalSecondsOf } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { hasChanged } from "../../../resources/rules.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import type { Difference, Hold } from "./differences.ts";
import { confirmationOf } from "./holds.ts";
import { describeManaged, type FileError } from "./ownership.ts";
import type { Revision } from "./repository.ts";
import type { Review } from "./review.ts";
import type { UpgradePlan } from "./upgrades.ts";
import { endMsOf } from "../../../resources/maintenance/pause.ts";

/** A commit with its review, or with the reason why it has none. */
export interface SyncFacts extends Revision {
  readonly before: GitSourceStatusSpec;
  readonly nowMs: number;
  readonly clockJumpMs?: number;
  readonly hasRestoreCheck?: boolean;
  readonly review?: Review;
  readonly upgrade?: UpgradePlan;
  readonly patches?: readonly GitClusterPatches[];
  readonly revertedVersions?: readonly GitRevertedVersions[];
}

type Fields = Omit<
  Extract<Write<typeof GitSourceStatus>["spec"], { $typeName?: undefined }>,
  "$typeName"
>;

/** Applies a review. If that fails, `ifFailed` overrides the status. */
export interface SyncAction {
  readonly review: Review;
  readonly ifFailed: Fields;
}

const MAX_LISTED = 100;
const MAX_MESSAGE_LENGTH = 2_000;
/** The size of the diffs of one list, in characters. */
const MAX_DIFFS_LENGTH = 128 << 10;
/** The longest wait after a write or a temporary condition. */
const RETRY_MS = 30_000;

/** Names the changes, and returns those of their diffs that fit into a status. */
function describe(differences: readonly Difference[], { diffs }: Review): [string[], string[]] {
  const changes = differences.flatMap(({ changes }) => changes).slice(0, MAX_LISTED);
  let left = MAX_DIFFS_LENGTH;
  return [
    changes.map(({ verb, resource }) => `${verb} ${describeManaged(resource.metadata)}`),
    changes.map((change) => {
      const diff = diffs.get(change) ?? "";
      if (diff.length > left) return "";
      left -= diff.length;
      return diff;
    }),
  ];
}

function shortened(errors: readonly FileError[]): FileError[] {
  return errors.slice(0, MAX_LISTED)
    .map(({ file, line, message }) => ({
      file,
      line,
      message: message.slice(0, MAX_MESSAGE_LENGTH),
    }));
}

/** The fields of a status that say why a source is not in sync. */
export function problemFields(
  reason: Reason | undefined,
  errors: readonly FileError[] = [],
): Fields {
  return {
    code: reason?.code ?? "",
    message: reason?.message.slice(0, MAX_MESSAGE_LENGTH) ?? "",
    errors: shortened(errors),
  };
}

function heldOf(difference: Difference, hold: Hold): GitHeldResource {
  const { type, id, file, handChange } = difference;
  const { confirmation = "", deletesData = false } = hold;
  return create(GitHeldResourceSchema, {
    ...{ name: describeManaged(difference), code: hold.reason.code, file },
    ...{ cluster: type === Cluster.type ? id : "", confirmation, deletesData },
    ...confirmation && handChange && { handChange },
    risks: hold.risks?.slice(0, MAX_LISTED) ?? [],
    destructive: hold.destructive?.slice(0, MAX_LISTED) ?? [],
    wipedMachines: hold.wipedMachines?.slice(0, MAX_LISTED) ?? [],
  });
}

/** The status once the allowed changes are written. */
function resultOf(
  review: Review,
  { before, commit = "", nowMs, upgrade, hasRestoreCheck = false }: SyncFacts,
): [Reason | undefined, Fields] {
  const { differences, allowed } = review;
  const listed = new Map(before.inventory.map((each) => [keyOf(each), each]));
  const holds = differences.flatMap((each) => each.hold ? { ...each.hold, difference: each } : []);
  const blocker = differences.find(({ waitsFor }) => waitsFor)?.waitsFor;
  const reason = holds[0]?.reason ??
    (blocker && GitSourceReason.GitWaitingForDeletion(describeManaged(blocker))) ?? upgrade?.reason;
  const [pending, pendingDiffs] = describe(differences.filter(({ hold }) => hold), review);
  const drifted = differences.filter((each) =>
    !each.hold && !each.isRemoved && !each.isStaged && listed.get(keyOf(each))?.commit === commit
  );
  const [drift, driftDiffs] = describe(drifted, review);
  const inventory = differences.flatMap(
    ({ type, id, file, hold, waitsFor, isRemoved, isGenerated, sizes }) => {
      if (isGenerated) return [];
      if (hold?.reason.code === GitSourceReason.GitOwnershipConflict.code) return [];
      if (hold || waitsFor) return listed.get(keyOf({ type, id })) ?? [];
      return isRemoved ? [] : { type, id, file, commit, sizes: { ...sizes } };
    },
  );
  const held = holds.slice(0, MAX_LISTED).map((hold) => heldOf(hold.difference, hold));
  return [reason, {
    ...problemFields(reason, holds.flatMap(({ errors = [] }) => errors)),
    inventory,
    held,
    pending,
    pendingDiffs,
    destructive: [...new Set(holds.flatMap(({ destructive = [] }) => destructive))],
    confirmation: confirmationOf(held),
    ...reason === undefined && { appliedCommit: commit, isRestored: hasRestoreCheck },
    ...allowed.length > 0 && { appliedMs: nowMs },
    ...drift.length > 0 && { drift, driftDiffs, driftMs: nowMs },
  }];
}

/** The fields that a staged upgrade reads. They are stored before the writes that depend on them. */
function delegationOf(
  status: Pick<GitSourceStatusSpec, "stagedUpgrade" | "stagedClusters" | "patches">,
): unknown {
  const staged = status.patches.filter((each) => each.stagedUpgrade !== "" || each.isRepair)
    .map((
      { cluster, wanted, stagedUpgrade, isRepair },
    ) => [cluster, wanted, stagedUpgrade, isRepair]);
  return [status.stagedUpgrade, status.stagedClusters, staged];
}

/** The problems and holds that a sync would report. The fields of earlier syncs stay as they are. */
export function predictStatus(facts: SyncFacts): GitSourceStatusSpec {
  const { before, review, reason, errors, ignored = [], commit = before.commit } = facts;
  const { appliedCommit, appliedMs, inventory } = before;
  return create(GitSourceStatus.schema, {
    ...review ? resultOf(review, facts)[1] : problemFields(reason, errors),
    ...{ commit, appliedCommit, appliedMs, inventory, ignored: shortened(ignored) },
    ...{ drift: [], driftDiffs: [], driftMs: 0 },
  });
}

/** Plans one sync. */
export function planSourceSync(
  spec: GitSourceConfig,
  facts: SyncFacts,
): Write<typeof GitSourceStatus, SyncAction> {
  const { before, review, hostKey, commit = before.commit } = facts;
  const { appliedCommit, appliedMs, inventory, drift, driftDiffs, driftMs } = before;
  const { stagedUpgrade, stagedClusters } = facts.upgrade?.delegation ?? before;
  const patches = [...facts.patches ?? before.patches];
  const timeMs = withoutJumpMs(facts.nowMs, facts.clockJumpMs);
  const pause = findSourcePause(spec, timeMs);
  const kept = {
    revertedVersions: [...facts.revertedVersions ?? before.revertedVersions],
    isRestored: before.isRestored || facts.hasRestoreCheck === true,
    isCommitInvalid: facts.commit === undefined ? before.isCommitInvalid : facts.isInvalid === true,
    ...{ commit, appliedCommit, appliedMs, inventory, drift, driftDiffs, driftMs },
    ...{ stagedUpgrade, stagedClusters, patches, ignored: shortened(facts.ignored ?? []) },
  };
  const pin = {
    hostKey: hostKey ?? before.hostKey,
    hostKeyOrigin: hostKey ? originOf(spec.url) : before.hostKeyOrigin,
  };
  const pausedMs = pause ? endMsOf(pause) - timeMs : Infinity;
  const write = (waiting: Reason | undefined, fields: Fields, action?: SyncAction) => {
    // A user may resume or abort a stopped staged upgrade at any time.
    const isSettled = !action && !stagedUpgrade &&
      (!waiting || waiting.severity === "actionRequired");
    return {
      kind: "write" as const,
      spec: { ...kept, ...pin, ...problemFields(waiting, facts.errors), ...fields },
      retryAfterMs: Math.min(
        1000 * intervalSecondsOf(spec),
        isSettled ? Infinity : RETRY_MS,
        pausedMs,
      ),
      ...waiting && { waiting },
      ...action && { action },
    };
  };
  if (review === undefined) return write(facts.reason, {});
  const [pending, pendingDiffs] = describe(review.differences, review);
  const listed = new Set(inventory.map(keyOf));
  const claims = review.differences.filter((each) =>
    !each.hold && !each.isGenerated && each.changes.length > 0 && !listed.has(keyOf(each))
  )
    .map(({ type, id, file }) => ({ type, id, file }));
  const isDelegating = review.allowed.length > 0 &&
    hasChanged(delegationOf(before), delegationOf(kept));
  if (claims.length > 0 || isDelegating) {
    const fields = { pending, inventory: [...inventory, ...claims] };
    // Syncs again once the status is stored.
    return { ...write(GitSourceReason.GitSyncInProgress(), fields), retryAfterMs: 0 };
  }
  const action = { review, ifFailed: { ...kept, pending, pendingDiffs } };
  return write(...resultOf(review, facts), review.allowed.length > 0 ? action : undefined);
}
