// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One sync of a git source: fetches a commit, plans its changes with the account's permissions, and
 * writes them unless one is refused or destroys data without a confirmation.
 *
 * The inventory is stored before the first write. A sync that is interrupted therefore still owns
 * what it created, and the next sync writes the rest.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { Clock } from "../../base/clock.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { listResources, putResource } from "../../cosi/typed.ts";
import type { ChangePlan } from "../../proto/gen/batuta/change_set_pb.ts";
import {
  GitCredentialsSchema,
  GitSourceSettingsSchema,
  type GitSourceSpec,
} from "../../proto/gen/batuta/git_source_pb.ts";
import { Weight } from "../../proto/gen/batuta/preview_pb.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { describeRisk, unacknowledgedOf } from "../../resources/risk/risk.ts";
import { SourceReason } from "../../resources/reasons/source.ts";
import { GitSource } from "../../resources/source/git_source.ts";
import { managerNameOf } from "../../resources/source/managed.ts";
import type { Decompress } from "../../resources/yaml_spec.ts";
import { changeMessageOf } from "../../templates/change_messages.ts";
import type { TemplateChange } from "../../templates/change_set.ts";
import type { Authorizer } from "../api/authorizer.ts";
import type { ChangeSets } from "../changes/change_sets.ts";
import { MAX_CHANGES, type Requester } from "../view/preview/trial.ts";
import { findDifferences } from "./changes.ts";
import type { Definition } from "./definitions.ts";
import { describeManaged, findConflicts, findLostDefinitions } from "./ownership.ts";
import type { Repository } from "./repository.ts";
import { keyOf, saveResult, statusOf, type SyncResult } from "./statuses.ts";

export interface SyncOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly changeSets: ChangeSets;
  readonly clock: Clock;
  readonly decompress: Decompress;
  /** Runs one function at a time across all sources. */
  readonly exclusively: <T>(work: () => Promise<T>) => Promise<T>;
}

export interface SyncRequest {
  readonly name: string;
  readonly spec: GitSourceSpec;
  readonly repository: Repository;
  /** The confirmation that an Admin gave for this sync, or "". */
  readonly confirmation: string;
  readonly signal: AbortSignal;
}

interface Sync extends SyncOptions, SyncRequest, Requester {
  readonly commit: string;
  readonly definitions: readonly Definition[];
}

/** The diff of each change, and why the changes were not all written. */
interface Attempt {
  readonly diffs: string[];
  readonly stop: SyncResult | undefined;
}

const NO_WORK: Attempt = { diffs: [], stop: undefined };
const ATTEMPTS = 3;

/** Runs a sync and returns its result, which the caller stores. */
export async function syncSource(options: SyncOptions, request: SyncRequest): Promise<SyncResult> {
  const { state, authorizer } = options;
  const { name, spec, repository, signal } = request;
  const { settings = create(GitSourceSettingsSchema) } = spec;
  const principal = authorizer.findPrincipal(settings.account);
  if (principal?.userId !== spec.userId) {
    return { reason: SourceReason.GitAccountMissing(settings.account) };
  }
  const credentials = spec.credentials ?? create(GitCredentialsSchema);
  const { hostKey, definitions, files, ...revision } = await repository.fetch(
    settings,
    credentials,
    signal,
  );
  if (hostKey !== undefined && settings.hostKeys.length === 0) {
    const pinned = { ...spec, settings: { ...settings, hostKeys: [hostKey] } };
    await putResource(state, GitSource, { id: name, spec: pinned });
  }
  const { commit } = revision;
  if (commit === undefined || definitions === undefined || files === undefined) return revision;
  const errors = findLostDefinitions(state, name, definitions, files);
  if (errors.length > 0) {
    return { commit, errors, reason: SourceReason.GitCommitInvalid("a file has lost its content") };
  }
  const held = listResources(state, RestoreCheck).find((check) => !check.spec.isResumed);
  if (held) return { commit, reason: SourceReason.GitHeldAfterRestore(held.metadata.id) };
  const caller = authorizer.callerFor(principal, `${managerNameOf(name)} at ${commit}`);
  const sync = { ...options, ...request, caller, commit, definitions };
  return { commit, ...conflictOf(sync) ?? await reconcile(sync) };
}

function conflictOf({ state, name, definitions }: Sync): SyncResult | undefined {
  const errors = findConflicts(state, name, definitions);
  return errors.length > 0 ? { errors, reason: SourceReason.GitOwnershipConflict() } : undefined;
}

/** Compares again if a controller changed a resource between the comparison and the write. */
async function reconcile(sync: Sync): Promise<SyncResult> {
  const { state, name, commit, definitions } = sync;
  const isDrift = statusOf(state, name).appliedCommit === commit;
  for (let attempt = 1;; attempt++) {
    const { changes, errors, postponed, waitsFor: [blocker] } = await findDifferences(sync);
    if (errors.length > 0) return { errors, reason: SourceReason.GitChangesRefused() };
    const pending = changes.map(({ verb, resource }) =>
      `${verb} ${describeManaged(resource.metadata)}`
    );
    const { diffs, stop } = changes.length > 0
      ? await planAndWrite(sync, changes, pending)
      : NO_WORK;
    if (stop?.errors && attempt < ATTEMPTS && changes.some((each) => isStale(state, each))) {
      continue;
    }
    if (stop !== undefined) return { pending, pendingDiffs: diffs, ...stop };
    const nowMs = sync.clock.nowMs();
    return {
      inventory: [...definitions, ...postponed],
      ...changes.length > 0 && { appliedMs: nowMs },
      ...changes.length > 0 && isDrift && { drift: pending, driftDiffs: diffs, driftMs: nowMs },
      ...blocker === undefined
        ? { appliedCommit: commit }
        : { reason: SourceReason.GitWaitingForDeletion(describeManaged(blocker)) },
    };
  }
}

function isStale(state: StateCore, { verb, resource: { metadata } }: TemplateChange): boolean {
  return verb === "update" && metadata.version > 0 &&
    state.peek(metadata)?.metadata.version !== metadata.version;
}

async function planAndWrite(
  sync: Sync,
  changes: readonly TemplateChange[],
  pending: string[],
): Promise<Attempt> {
  if (changes.length > MAX_CHANGES) {
    const detail =
      `the commit needs ${changes.length} changes, more than the limit of ${MAX_CHANGES}`;
    return { diffs: [], stop: { reason: SourceReason.GitLimitExceeded(detail) } };
  }
  const plan = await sync.changeSets.plan(changes.map(changeMessageOf), sync);
  const stop = refusalOf(plan, changes) ?? await write(sync, changes, pending, plan);
  return { diffs: plan.resources.map(({ diff }) => diff), stop };
}

/** Returns why the changes were not all written, or `undefined` if they were. */
async function write(
  sync: Sync,
  changes: readonly TemplateChange[],
  pending: string[],
  plan: ChangePlan,
): Promise<SyncResult | undefined> {
  const { state, name, spec, commit, changeSets } = sync;
  const { fingerprint } = plan;
  const destructive = destructiveEffects(plan, changes);
  if (spec.suspended) return { destructive, reason: SourceReason.GitSourceSuspended() };
  const risks = unacknowledgedOf(plan.preview).map(describeRisk).join("; ");
  if (risks !== "") return { destructive, reason: SourceReason.GitRiskNotAcknowledged(risks) };
  const confirmation = createHash("sha256").update(`${name} ${commit} ${fingerprint}`)
    .digest("hex").slice(0, 12);
  const isAllowed = spec.settings?.allowDestructive || sync.confirmation === confirmation;
  if (destructive.length > 0 && !isAllowed) {
    return { destructive, confirmation, reason: SourceReason.GitConfirmationRequired() };
  }
  const { inventory } = statusOf(state, name);
  const conflict = await sync.exclusively(() => claim(sync, pending));
  if (conflict !== undefined) return conflict;
  const messages = changes.map(changeMessageOf);
  const { plan: final, failure } = await changeSets.apply(messages, sync, { fingerprint });
  const lateRefusal = refusalOf(final, changes);
  if (lateRefusal !== undefined) return { ...lateRefusal, inventory };
  return failure && { reason: SourceReason.GitSyncInterrupted(failure.text) };
}

/** Adds the definitions to the inventory, unless another source has claimed one meanwhile. */
async function claim(sync: Sync, pending: string[]): Promise<SyncResult | undefined> {
  const { state, name, commit, definitions } = sync;
  const conflict = conflictOf(sync);
  if (conflict !== undefined) return conflict;
  const all = [...statusOf(state, name).inventory, ...definitions];
  const inventory = [...new Map(all.map((each) => [keyOf(each), each])).values()];
  const reason = SourceReason.GitSyncInProgress();
  await saveResult(state, name, { commit, reason, pending, inventory });
}

function refusalOf(
  plan: ChangePlan | undefined,
  changes: readonly TemplateChange[],
): SyncResult | undefined {
  const errors = plan?.preview?.problems.map(({ change, text }) => {
    const { file = "", line = 0 } = changes[change]?.source ?? {};
    return { file, line, message: text };
  });
  return errors?.length ? { errors, reason: SourceReason.GitChangesRefused() } : undefined;
}

/** Even a cluster without machines has secrets, which cannot be restored from git. */
const DESTRUCTIVE_DELETIONS: ReadonlyMap<string, string> = new Map([
  [Cluster.type, "Deletes the cluster."],
  [AccessPolicy.type, "Deletes the access policy, and with it every permission that it grants."],
]);

function destructiveEffects(
  { preview, hostnames }: ChangePlan,
  changes: readonly TemplateChange[],
): string[] {
  const losses = preview?.actions.filter(({ weight }) => weight === Weight.DATA_LOSS) ?? [];
  return [
    ...changes.flatMap(({ verb, resource }) => verb === "delete" ? resource.metadata : [])
      .filter(({ type }) => DESTRUCTIVE_DELETIONS.has(type))
      .map(({ type, id }) => `${id}: ${DESTRUCTIVE_DELETIONS.get(type)}`),
    ...losses.map(({ ref, text, machines }) => {
      const names = machines.map((id) => hostnames[id] ?? id).join(", ");
      return `${ref?.id}: ${text}${names && ` Machines: ${names}`}`;
    }),
  ];
}
