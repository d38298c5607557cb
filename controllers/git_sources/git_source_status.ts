// SPDX-License-Identifier: AGPL-3.0-or-later

/** Syncs each git source: after its interval, a change of its inputs, a webhook or a call. @module */

import { create } from "@bufbuild/protobuf";
import type { Clock } from "../../base/clock.ts";
import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import { derived, every, type FactsOf, one, outside, quiet, unread } from "../../cosi/inputs.ts";
import { BlockedError } from "../../cosi/plan.ts";
import type { Resource } from "../../cosi/resource.ts";
import { peekResource } from "../../cosi/typed.ts";
import type { fetchCommit } from "../../git/fetch.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { credentialId, originOf } from "../../resources/config/credentials.ts";
import {
  GIT_SOURCE_CONTROLLER,
  GitSource,
  normalPath,
  SECRET_FIELDS,
} from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { managerNameOf } from "../../resources/git_sources/managed.ts";
import { GitSourceReason } from "../../resources/reasons/git_sources.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { hasChanged } from "../../resources/rules.ts";
import type { Decompress } from "../../resources/yaml_spec.ts";
import type { Actor, ChangePort } from "../changes/port.ts";
import { findDifferences, type StoredResources } from "./differences.ts";
import { findLostDefinitions } from "./ownership.ts";
import type { Revision } from "./repository.ts";
import { applyReview, reviewDifferences } from "./review.ts";
import { planSourceSync, problemFields, type SyncAction, type SyncFacts } from "./sync_plan.ts";
import { requestsOf, type SyncRequests } from "./sync_requests.ts";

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

type Source = Resource<typeof GitSource>;
type Observation = Omit<SyncFacts, "before" | "nowMs">;
/** The last fetched commit of each source, and the path for which it was read. */
type Revisions = Map<string, Revision & { readonly path: string }>;

const INPUTS = {
  before: derived(
    { status: quiet(one(GitSourceStatus)) },
    ({ status }) => create(GitSourceStatus.schema, status?.spec),
  ),
  secrets: every(ConfigSecret),
  restores: every(RestoreCheck),
  acknowledgements: unread(every(RiskAcknowledgement)),
};

/** Nothing is written once the source is suspended, changed or deleted. */
function actorOf(
  { state, requests }: GitSourcePorts,
  { metadata: { id }, spec }: Source,
  signal: AbortSignal,
  commit = "",
): Actor {
  return {
    account: spec.runAs,
    purpose: `${managerNameOf(id)} at ${commit}`,
    signal: AbortSignal.any([signal, requestsOf(requests, id).running.signal]),
    precondition() {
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
  { before, secrets, restores }: FactsOf<typeof INPUTS>,
  signal: AbortSignal,
): Promise<Observation> {
  const { metadata: { id }, spec } = source;
  if (ports.changes.roleOf(spec.runAs) === undefined) {
    return { reason: GitSourceReason.GitAccountMissing(spec.runAs?.name ?? "") };
  }
  const [origin, path] = [originOf(spec.url), normalPath(spec.path)];
  const valueOf = (name: string): string =>
    secrets.find(({ metadata }) => metadata.id === credentialId(origin, name))?.spec.value ?? "";
  const missing = SECRET_FIELDS.map((field) => spec[field]).find((name) => name && !valueOf(name));
  if (missing) return { reason: GitSourceReason.GitSecretMissing(origin, missing) };
  const isPinned = spec.hostKeys.length === 0 && before.hostKeyOrigin === origin;
  const remote = {
    ...spec,
    url: spec.url.trim(),
    ref: spec.ref.trim(),
    path,
    password: valueOf(spec.passwordSecret),
    privateKey: valueOf(spec.sshKeySecret),
    hostKeys: isPinned ? [before.hostKey] : spec.hostKeys,
  };
  const known = revisions.get(id)?.path === path ? revisions.get(id) : undefined;
  // A server without sources never loads the template renderer.
  const { fetchRevision } = await import("./repository.ts");
  const revision = await fetchRevision(
    ports.fetchCommit,
    remote,
    known,
    actorOf(ports, source, signal).signal,
  );
  const { commit, definitions, files } = revision;
  if (commit) revisions.set(id, { ...revision, path, hostKey: undefined });
  if (!commit || !definitions || !files) return revision;
  const errors = findLostDefinitions(ports.state, id, definitions, files);
  if (errors.length > 0) {
    return {
      ...revision,
      errors,
      reason: GitSourceReason.GitCommitInvalid("a file has lost its content"),
    };
  }
  const held = restores.find((check) => !check.spec.isResumed);
  if (held) return { ...revision, reason: GitSourceReason.GitHeldAfterRestore(held.metadata.id) };
  const differences = await findDifferences(ports, id, definitions);
  const permission = { ...spec, ...requestsOf(ports.requests, id), commit };
  const actor = actorOf(ports, source, signal, commit);
  return { ...revision, review: await reviewDifferences(ports, differences, permission, actor) };
}

/** A failure goes into the status, which would otherwise keep saying that the source is in sync. */
function failureOf(error: unknown, signal: AbortSignal): string {
  if (signal.aborted || codeOf(error) === "conflict") throw error;
  return formatError(error);
}

export function gitSourceStatusController(ports: GitSourcePorts): Controller {
  const { clock, requests } = ports;
  const revisions: Revisions = new Map();
  return defineController({
    name: GIT_SOURCE_CONTROLLER,
    primary: GitSource,
    inputs: { ...INPUTS, nowMs: outside(() => clock.nowMs()) },
    output: GitSourceStatus,
    // An unreachable git server delays no other source, and a write may wait for a wipe.
    concurrency: 100,
    actTimeoutMs: 3_600_000,
    listen: (wake) => void (requests.wake = wake),
    gather: async (source, _reader, { inputs, signal }): Promise<Observation> => {
      if (source.metadata.phase !== "running") return {};
      const own = requestsOf(requests, source.metadata.id);
      [own.running, own.checkedMs] = [new AbortController(), inputs.nowMs];
      return await observe(ports, revisions, source, inputs, signal)
        .catch((error) => ({
          reason: GitSourceReason.GitSyncInterrupted(failureOf(error, signal)),
        }));
    },
    plan: ({ spec }, facts) => planSourceSync(spec, facts),
    act: async (source, action: SyncAction, { facts, signal }) => {
      if (action === "repeat") return requests.wake?.(source.metadata.id);
      const actor = actorOf(ports, source, signal, facts.commit);
      const failure = await applyReview(ports, action.review, actor).catch((error) =>
        failureOf(error, signal)
      );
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
