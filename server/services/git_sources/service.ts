// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that writes GitSource resources and starts syncs. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import { type Clock, systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import {
  type DryRun,
  requestsOf,
  type SyncRequests,
} from "../../../controllers/fleet/git_sources/sync_requests.ts";
import type { Runtime } from "../../../lib/cosi/engine/runtime.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import { GIT_LIMITS } from "../../../adapters/git/limits.ts";
import { parseHostKeys } from "../../../adapters/git/remote.ts";
import {
  type AddGitSourceRequest,
  GitSourceService,
  type PlanGitSourceRequest,
  type SyncGitSourceRequest,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { credentialId, originOf } from "../../../resources/config/credentials.ts";
import {
  findSourcePause,
  GitSource,
  intervalSecondsOf,
} from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import {
  type CallContext,
  implementStrictService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import {
  nextSecretSpec,
  putCredential,
  removeGeneratedCredentials,
} from "../../changes/credentials.ts";
import { getNamed, removeNamed } from "../../changes/named.ts";
import { writeAsClient } from "../../changes/writer.ts";
import { readAddRequest } from "./add_request.ts";
import { createRevisionPlanner } from "./revision_plan.ts";
import { WEBHOOK_PATH } from "./webhook.ts";
import { extendPause } from "../../../resources/maintenance/pause.ts";
import { findPauseProblem } from "../../../resources/maintenance/maintenance_rules.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { MaintenancePauseSchema } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";

export interface GitSourceServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly policy: AccessPolicy;
  readonly requests: SyncRequests;
  readonly clock: Pick<Clock, "nowMs">;
  readonly runtime: Pick<Runtime, "progressOf">;
  /** The advertised URL of the API. */
  readonly url: string;
}

function infoOf(
  { state, requests, url, clock }: GitSourceServiceOptions,
  name: string,
  spec = getNamed(state, GitSource, name).spec,
  status = peekResource(state, GitSourceStatus, name)?.spec,
) {
  const { $typeName: _, ...same } = spec;
  const pause = findSourcePause(spec, clock.nowMs());
  const pinned = status?.hostKeyOrigin === originOf(spec.url) ? status.hostKey : "";
  const hostKeys = [...new Set(parseHostKeys(spec.hostKeys.join("\n") || pinned))];
  const [account, intervalSeconds] = [spec.runAs?.name ?? "", Math.round(intervalSecondsOf(spec))];
  return {
    name,
    suspended: pause !== undefined,
    pause,
    settings: { ...same, account, intervalSeconds, hostKeys },
    status: status ?? GitSourceReason.GitSyncInProgress(),
    webhookUrl: spec.webhookSecret && url + WEBHOOK_PATH + name,
    checkedMs: requests.sources.get(name)?.checkedMs ?? 0,
  };
}

async function checkKeys({ credentials }: AddGitSourceRequest): Promise<void> {
  const { sshPrivateKey, ageKey } = credentials ?? {};
  if (sshPrivateKey) {
    await (await import("../../../adapters/git/ssh.ts")).checkPrivateKey(sshPrivateKey);
  }
  if (ageKey) await (await import("../../../lib/lang/sops/decrypt.ts")).parseAgeKeys(ageKey);
}

/** The ID of the whole status stands for the IDs of all its holds. */
function confirmationsOf(state: StateCore, name: string, given: string): string[] {
  const status = peekResource(state, GitSourceStatus, name)?.spec;
  return given === status?.confirmation ? status.held.map((each) => each.confirmation) : [given];
}

/** The source and the secrets that `Add` would store. Throws if it would refuse them. */
async function readProposal(
  { state, policy }: GitSourceServiceOptions,
  request: AddGitSourceRequest,
  call: CallContext,
): Promise<Omit<DryRun, "signal">> {
  await checkKeys(request);
  const { spec, secrets } = readAddRequest(state, request);
  const stored = peekResource(state, GitSource, request.name)?.metadata;
  const draft = draftOf(GitSource, stored ?? newMetadata(GitSource, request.name), { spec });
  policy.check(stored ? "update" : "create", draft.metadata, call, draft);
  const { metadata, protoSpec } = policy.complete?.(draft, call) ?? draft;
  return {
    source: { metadata, spec: fromBinary(GitSource.schema, protoSpec) },
    secrets: [...secrets].map(([name, value]) => ({
      metadata: { id: credentialId(spec.url, name) },
      spec: create(ConfigSecret.schema, nextSecretSpec(undefined, value, [spec.ca])),
    })),
    confirmations: [],
  };
}

async function plan(
  options: GitSourceServiceOptions,
  { call: wanted }: PlanGitSourceRequest,
  call: CallContext,
) {
  const { state, requests: { dryRun } } = options;
  if (wanted.case === undefined) {
    throw new CodedError("invalidArgument", 'The request has neither "add" nor "sync"');
  }
  if (dryRun === undefined) throw new CodedError("unavailable", "The server is still starting");
  const { name } = wanted.value;
  const request = wanted.case === "add" ? await readProposal(options, wanted.value, call) : {
    source: getNamed(state, GitSource, name),
    secrets: [],
    confirmations: confirmationsOf(state, name, wanted.value.confirmation.trim().toLowerCase()),
  };
  const { status, plan } = await dryRun({ ...request, signal: call.signal });
  const isEmpty = plan.resources.length === 0 && plan.preview?.problems.length === 0;
  return { source: infoOf(options, name, request.source.spec, status), ...!isEmpty && { plan } };
}

async function sync(
  options: GitSourceServiceOptions,
  { name, confirmation }: SyncGitSourceRequest,
  call: CallContext,
) {
  const { state, authorizer, requests, runtime } = options;
  getNamed(state, GitSource, name);
  const [own, given] = [requestsOf(requests, name), confirmation.trim().toLowerCase().slice(0, 64)];
  if (given !== "") {
    const about = { resourceType: GitSource.type, resourceId: name };
    const details = { git_source: { confirmation: given } };
    authorizer.audit(call, authorizer.principalOf(call), { type: "update", ...about, details });
    own.confirmations = confirmationsOf(state, name, given);
  }
  requests.wake?.(name);
  while (!call.signal.aborted && runtime.progressOf(GitSourceStatus, name).isReconciling) {
    await systemClock.sleep(20, call.signal);
  }
  if (given !== "") own.confirmations = [];
  const info = infoOf(options, name);
  const { wait } = runtime.progressOf(GitSourceStatus, name);
  // A reconcile that fails writes no status, so the stored one is that of an earlier sync.
  if (wait !== undefined && wait.attempts > 0 && wait.code !== info.status.code) {
    throw new CodedError(
      "aborted",
      `Cannot finish the sync of git source "${name}": ${wait.reason}; sync it again`,
    );
  }
  return info;
}

/** Creates the service. No reply contains credentials, and only `Add` returns a webhook secret. */
export function createGitSourceService(options: GitSourceServiceOptions): Service {
  const { state, policy, requests } = options;
  /** A stalled fetch must not delay the new settings. */
  const restart = (name: string): void => {
    requests.sources.get(name)?.running.abort(new CodedError("conflict", "The source changed"));
    requests.wake?.(name);
  };
  return implementStrictService(GitSourceService, {
    async add(request, call) {
      const { name } = request;
      await checkKeys(request);
      const { spec, secrets, webhookSecret } = readAddRequest(state, request);
      await retryOnConflict(async () => {
        const stored = peekResource(state, GitSource, name)?.metadata;
        const draft = draftOf(GitSource, stored ?? newMetadata(GitSource, name), { spec });
        const verb = stored ? "update" : "create";
        // A refused source must not replace the stored credentials.
        policy.check(verb, draft.metadata, call, draft);
        policy.complete?.(draft, call);
        for (const [secret, value] of secrets) await putCredential(state, spec, secret, value);
        await writeAsClient({ state, policy, caller: call }, verb, draft);
      });
      restart(name);
      await removeGeneratedCredentials(state, GitSource, name);
      return { webhookSecret, webhookUrl: infoOf(options, name).webhookUrl };
    },
    list: () => ({
      sources: state.snapshot(GitSource).map(({ metadata }) => infoOf(options, metadata.id)),
    }),
    sync: (request, call) => sync(options, request, call),
    plan: (request, call) => plan(options, request, call),
    planRevision: createRevisionPlanner(options),
    async suspend({ name, suspended, reason, until }, call) {
      const [principal, nowMs] = [options.authorizer.principalOf(call), options.clock.nowMs()];
      const author = principal.kind === "anonymous" ? "" : nameOf(principal.identity);
      const wanted = create(MaintenancePauseSchema, { author, reason: reason.trim(), until });
      const problem = findPauseProblem(wanted, nowMs);
      if (problem !== undefined) {
        throw new CodedError("invalidArgument", `Cannot pause the git source: ${problem}`);
      }
      // The stored account stays, also if it was removed or its name was given to another.
      await retryOnConflict(async () => {
        const { metadata, spec } = getNamed(state, GitSource, name);
        const existing = findSourcePause(spec, nowMs);
        const pause = suspended ? extendPause(existing, wanted, nowMs) : undefined;
        const draft = draftOf(GitSource, metadata, { spec: { ...spec, suspended, pause } });
        const record = policy.record?.("update", metadata, call, draft);
        await state.update(draft);
        record?.();
      });
      return {};
    },
    async remove({ name }, call) {
      await removeNamed({ state, policy, caller: call }, GitSource, name, () => restart(name));
      // The controller does the same, but only for a source that it has seen.
      await removeGeneratedCredentials(state, GitSource, name);
      return {};
    },
  }, { maxItems: { planRevision: GIT_LIMITS.listedEntries } });
}
