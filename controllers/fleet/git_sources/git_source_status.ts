// SPDX-License-Identifier: AGPL-3.0-or-later

/** Syncs each git source: after its interval, a change of its inputs, a webhook or a call. @module */

import { create } from "@bufbuild/protobuf";
import { type Clock, withoutJumpMs } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  CLOCK_JUMP,
  derived,
  every,
  type FactsOf,
  one,
  outside,
  quiet,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { BlockedError, StaleRead } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { fetchCommit } from "../../../adapters/git/fetch.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { credentialId, originOf, valueForCa } from "../../../resources/config/credentials.ts";
import {
  findSourcePause,
  GIT_SOURCE_CONTROLLER,
  GitSource,
  normalPath,
  patternsOf,
  SECRET_FIELDS,
} from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { managerNameOf } from "../../../resources/git_sources/managed.ts";
import { GlobalPause } from "../../../resources/maintenance/cluster_maintenance.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { hasChanged } from "../../../resources/rules.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import type { Decompress } from "../../../resources/yaml_spec.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";
import type { Actor, ChangePort } from "../../shared/change_port.ts";
import { peekGlobalPause } from "../../shared/holds.ts";
import { withFixedCanary } from "./cluster_order.ts";
import type { Definition } from "./definitions.ts";
import { findDifferences, refusalOf, type StoredResources } from "./differences.ts";
import { findLostDefinitions } from "./ownership.ts";
import type { Revision } from "./repository.ts";
import { findRevertedVersions, keepEarlierStops } from "./reverted_versions.ts";
import { applyReview, reviewDifferences } from "./review.ts";
import { planRevision } from "./revision_plan.ts";
import { stagePatches } from "./staged_patches.ts";
import {
  planSourceSync,
  predictStatus,
  problemFields,
  type SyncAction,
  type SyncFacts,
} from "./sync_plan.ts";
import { type DryRun, type DryRunResult, requestsOf, type SyncRequests } from "./sync_requests.ts";
import { SourceUpgrades } from "./upgrades.ts";
import { detailsOf } from "../../../resources/maintenance/pause.ts";

/** The dependencies of git sources. */
export interface GitSourcePorts {
  readonly clock: Clock;
  readonly changes: ChangePort;
  /** The managed resources are no inputs: drift is corrected at the next poll. */
  readonly state: StoredResources;
  readonly decompress: Decompress;
  /** Takes host keys in any form that a spec allows. */
  readonly fetchCommit: typeof fetchCommit;
  /** Removes a source's annotation from its resources. */
  readonly release: (source: string) => Promise<void>;
  readonly requests: SyncRequests;
}

type Source = DryRun["source"];
type Credential = DryRun["secrets"][number];
type Observation = Omit<SyncFacts, "before" | "nowMs" | "clockJumpMs">;
/** The last fetched commit of each source, and the settings with which it was read. */
type Revisions = Map<string, Revision & { readonly settings: unknown }>;

const NEEDS_OPERATOR = "a staged upgrade needs the role Operator on the whole server; give it to " +
  'the account, or set the source\'s upgrade strategy to "immediate"';

const INPUTS = {
  before: derived(
    { status: quiet(one(GitSourceStatus)) },
    ({ status }) => create(GitSourceStatus.schema, status?.spec),
  ),
  secrets: every(ConfigSecret),
  restores: every(RestoreCheck),
  globalPause: unread(every(GlobalPause)),
  acknowledgements: unread(every(RiskAcknowledgement)),
};

/** Nothing is written once the source is suspended, changed or deleted, or during the global pause. */
function actorOf(
  { state, requests, clock }: GitSourcePorts,
  { metadata: { id }, spec }: Source,
  signal: AbortSignal,
  commit = "",
): Actor {
  return {
    account: spec.runAs,
    purpose: `${managerNameOf(id)} at ${commit}`,
    signal: AbortSignal.any([signal, requestsOf(requests, id).running.signal]),
    precondition() {
      const hold = peekGlobalPause(state, withoutJumpMs(clock.nowMs(), clock.jumpMs?.()));
      if (hold !== undefined) throw new CodedError("aborted", hold.blocker.message);
      const stored = peekResource(state, GitSource, id);
      if (stored?.metadata.phase === "running" && !hasChanged(stored.spec, spec)) return;
      throw new CodedError("aborted", "The source changed during the sync");
    },
  };
}

async function observe(
  ports: GitSourcePorts,
  revisions: Revisions,
  source: Source,
  { before, secrets, restores }: Pick<FactsOf<typeof INPUTS>, "before" | "restores"> & {
    readonly secrets: readonly Credential[];
  },
  signal: AbortSignal,
): Promise<Observation> {
  const { metadata: { id }, spec } = source;
  if (ports.changes.roleOf(spec.runAs) === undefined) {
    return { reason: GitSourceReason.GitAccountMissing(spec.runAs?.name ?? "") };
  }
  const origin = originOf(spec.url);
  const valueOf = (name: string): string => {
    const secret = secrets.find(({ metadata }) => metadata.id === credentialId(origin, name));
    // Of all its secrets, a source sends only the password.
    return valueForCa(secret?.spec, name === spec.passwordSecret ? spec.ca : "") ?? "";
  };
  const missing = SECRET_FIELDS.map((field) => spec[field]).find((name) => name && !valueOf(name));
  if (missing) return { reason: GitSourceReason.GitSecretMissing(origin, missing) };
  const isPinned = spec.hostKeys.length === 0 && before.hostKeyOrigin === origin;
  const remote = {
    ...spec,
    url: spec.url.trim(),
    ref: spec.ref.trim(),
    password: valueOf(spec.passwordSecret),
    privateKey: valueOf(spec.sshKeySecret),
    hostKeys: isPinned ? [before.hostKey] : spec.hostKeys,
  };
  const settings = {
    path: normalPath(spec.path),
    include: patternsOf(spec.include),
    exclude: patternsOf(spec.exclude),
    ageKey: valueOf(spec.ageKeySecret),
  };
  const known = hasChanged(revisions.get(id)?.settings, settings) ? undefined : revisions.get(id);
  // A server without sources never loads the template renderer.
  const { fetchRevision } = await import("./repository.ts");
  const revision = await fetchRevision(
    ports.fetchCommit,
    remote,
    { ...settings, inventory: before.inventory },
    known,
    actorOf(ports, source, signal).signal,
  );
  const { commit, definitions, files } = revision;
  if (commit) revisions.set(id, { ...revision, settings, hostKey: undefined });
  if (!commit || !definitions || !files) return revision;
  const errors = findLostDefinitions(ports.state, id, definitions, files);
  if (errors.length > 0) {
    return {
      ...revision,
      errors,
      isInvalid: true,
      reason: GitSourceReason.GitCommitInvalid("a file has lost its content"),
    };
  }
  const held = restores.find((check) => !check.spec.isResumed);
  if (held) return { ...revision, reason: GitSourceReason.GitHeldAfterRestore(held.metadata.id) };
  return {
    ...revision,
    ...await compare(ports, source, { ...revision, commit, definitions }, {
      ...before,
      isRestored: before.isRestored || restores.length > 0,
    }, signal),
  };
}

/** The staged upgrade comes last, because it depends on which clusters are held back. */
async function compare(
  ports: GitSourcePorts,
  source: Source,
  { commit, definitions, doubts }: Revision & {
    commit: string;
    definitions: readonly Definition[];
  },
  { patches: records, isRestored, revertedVersions: stops }: SyncFacts["before"],
  signal: AbortSignal,
): Promise<Pick<Observation, "review" | "upgrade" | "patches" | "revertedVersions">> {
  const { metadata: { id: name }, spec } = source;
  const upgrades = new SourceUpgrades(
    ports.state,
    { name, spec, nowMs: ports.clock.nowMs() },
    definitions,
  );
  const differences = await findDifferences(ports, name, upgrades.definitions, doubts);
  upgrades.checkCurrent();
  const allowDestructive = spec.allowDestructive && !isRestored;
  const timeMs = withoutJumpMs(ports.clock.nowMs(), ports.clock.jumpMs?.());
  const own = findSourcePause(spec, timeMs);
  const pause = own
    ? GitSourceReason.GitSourceSuspended(...detailsOf(own))
    : peekGlobalPause(ports.state, timeMs)?.blocker;
  const permission = {
    ...requestsOf(ports.requests, name),
    commit,
    allowDestructive,
    pause,
  };
  const actor = actorOf(ports, source, signal, commit);
  const sync = { state: ports.state, name, spec, commit, definitions, patches: records };
  const { patches, ...staged } = stagePatches(sync, differences);
  const review = await reviewDifferences(ports, staged.differences, permission, actor);
  const ofVersions = upgrades.plan(review.differences, commit, staged.stagedUpgrade === "");
  const { stagedUpgrade, stagedClusters } = ofVersions.delegation;
  const upgrade = {
    differences: withFixedCanary(
      [...staged.generated, ...ofVersions.differences],
      review.differences,
      { ...ports, spec, nowMs: ports.clock.nowMs() },
    ),
    delegation: { stagedUpgrade: stagedUpgrade || staged.stagedUpgrade, stagedClusters },
    reason: staged.reason ?? ofVersions.reason,
  };
  const reverted = findRevertedVersions(ports.state, differences, review.differences, patches);
  const revertedVersions = own
    ? keepEarlierStops(ports.state, reverted, stops, instantMs(source.metadata.updated))
    : reverted;
  if (upgrade.differences.length === 0) return { review, upgrade, patches, revertedVersions };
  const generated = !satisfies(ports.changes.roleOf(spec.runAs) ?? "None", "Operator")
    ? upgrade.differences.map((each) => ({
      ...each,
      hold: refusalOf(each, [{ file: each.file, line: 0, message: NEEDS_OPERATOR }]),
    }))
    : upgrade.differences;
  const all = [...review.differences, ...generated];
  return {
    review: await reviewDifferences(ports, all, permission, actor, review),
    upgrade,
    patches,
    revertedVersions,
  };
}

/** Observes as a sync does, but with requests and revisions of its own, so that no sync is affected. */
async function dryRun(
  shared: GitSourcePorts,
  { source, secrets, confirmations, commit, hidesSecrets = false, signal }: DryRun,
): Promise<DryRunResult> {
  const ports: GitSourcePorts = {
    ...shared,
    requests: { sources: new Map() },
    changes: {
      ...shared.changes,
      plan: (changes, actor) => shared.changes.plan(changes, { ...actor, hidesSecrets }),
    },
    ...commit && { fetchCommit: () => Promise.resolve({ ...commit, hostKey: undefined }) },
  };
  const { state, clock } = ports;
  const { id } = source.metadata;
  requestsOf(ports.requests, id).confirmations = confirmations;
  const inputs = {
    before: create(GitSourceStatus.schema, peekResource(state, GitSourceStatus, id)?.spec),
    secrets: [...secrets, ...listResources(state, ConfigSecret)],
    restores: listResources(state, RestoreCheck),
  };
  const observed = await observe(ports, new Map(), source, inputs, signal);
  const facts = { ...observed, before: inputs.before, nowMs: clock.nowMs() };
  const [status, actor] = [predictStatus(facts), actorOf(ports, source, signal, observed.commit)];
  const planned = await planRevision(ports, source, facts, status, actor);
  return { ...planned, status, isFetched: observed.commit !== undefined };
}

/** A failure goes into the status, which would otherwise keep saying that the source is in sync. */
function failureOf(error: unknown, signal: AbortSignal): string {
  if (signal.aborted) throw error;
  if (codeOf(error) === "conflict") throw new StaleRead(formatError(error));
  return formatError(error);
}

function isUpgradeDeletion({ verb, resource }: TemplateChange): boolean {
  return verb === "delete" && resource.metadata.type === StagedUpgradeConfig.type;
}

export function gitSourceStatusController(ports: GitSourcePorts): Controller {
  const { clock, requests } = ports;
  const revisions: Revisions = new Map();
  return defineController({
    name: GIT_SOURCE_CONTROLLER,
    primary: GitSource,
    inputs: { ...INPUTS, clockJumpMs: CLOCK_JUMP, nowMs: outside(() => clock.nowMs()) },
    output: GitSourceStatus,
    // An unreachable git server delays no other source, and a write may wait for a wipe.
    concurrency: 100,
    actTimeoutMs: 3_600_000,
    listen(wake) {
      requests.wake = wake;
      requests.dryRun = (request) => dryRun(ports, request);
    },
    gather: async (source, _reader, { inputs, signal }): Promise<Observation> => {
      if (source.metadata.phase !== "running") return {};
      const own = requestsOf(requests, source.metadata.id);
      [own.running, own.checkedMs] = [new AbortController(), inputs.nowMs];
      return await observe(ports, revisions, source, inputs, signal)
        .catch((error) => ({
          reason: GitSourceReason.GitSyncInterrupted(failureOf(error, signal)),
        }));
    },
    plan: ({ spec }, facts) =>
      planSourceSync(spec, { ...facts, hasRestoreCheck: facts.restores.length > 0 }),
    act: async (source, action: SyncAction, { facts, signal }) => {
      const actor = actorOf(ports, source, signal, facts.commit);
      const failure = await applyReview(ports, action.review, actor).catch((error) =>
        failureOf(error, signal)
      );
      // The next staged upgrade starts once the earlier one is gone, and the next sync confirms patches.
      const { allowed, differences } = action.review;
      const hasTurn = differences.some(({ isStaged, hold }) => isStaged && !hold);
      if (failure === undefined && (hasTurn || allowed.some(isUpgradeDeletion))) {
        requests.wake?.(source.metadata.id);
      }
      if (failure === undefined) return;
      const reason = GitSourceReason.GitSyncInterrupted(failure);
      // Once the status has the failure, the engine shows it as a wait and retries with a backoff.
      if (facts.before.message === reason.message) throw new BlockedError(reason);
      return { ...action.ifFailed, ...problemFields(reason) };
    },
    finalize: async ({ metadata: { id } }) => {
      await ports.release(id);
      revisions.delete(id);
      requests.sources.delete(id);
    },
  });
}
