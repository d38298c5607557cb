// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that writes GitSource resources and starts syncs. Only Admins may call it. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import {
  requestsOf,
  type SyncRequests,
} from "../../../controllers/fleet/git_sources/sync_requests.ts";
import type { Runtime } from "../../../lib/cosi/engine/runtime.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import { parseHostKeys } from "../../../adapters/git/remote.ts";
import {
  GitSourceService,
  type SyncGitSourceRequest,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import { GitSource, intervalSecondsOf } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { type CallContext, implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { putCredential, removeGeneratedCredentials } from "../../changes/credentials.ts";
import { getNamed, removeNamed } from "../../changes/named.ts";
import { writeAsClient } from "../../changes/writer.ts";
import { readAddRequest } from "./add_request.ts";
import { WEBHOOK_PATH } from "./webhook.ts";

export interface GitSourceServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly policy: AccessPolicy;
  readonly requests: SyncRequests;
  readonly runtime: Pick<Runtime, "progressOf">;
  /** The advertised URL of the API. */
  readonly url: string;
}

function infoOf({ state, requests, url }: GitSourceServiceOptions, name: string) {
  const { spec } = getNamed(state, GitSource, name);
  const { $typeName: _, ...same } = spec;
  const status = peekResource(state, GitSourceStatus, name)?.spec;
  const pinned = status?.hostKeyOrigin === originOf(spec.url) ? status.hostKey : "";
  const hostKeys = [...new Set(parseHostKeys(spec.hostKeys.join("\n") || pinned))];
  const [account, intervalSeconds] = [spec.runAs?.name ?? "", Math.round(intervalSecondsOf(spec))];
  return {
    name,
    suspended: spec.suspended,
    settings: { ...same, account, intervalSeconds, hostKeys },
    status: status ?? GitSourceReason.GitSyncInProgress(),
    webhookUrl: spec.webhookSecret && url + WEBHOOK_PATH + name,
    checkedMs: requestsOf(requests, name).checkedMs,
  };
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
    const status = peekResource(state, GitSourceStatus, name)?.spec;
    own.confirmations = given === status?.confirmation
      ? status.held.map((each) => each.confirmation)
      : [given];
  }
  requests.wake?.(name);
  while (!call.signal.aborted && runtime.progressOf(GitSourceStatus, name).isReconciling) {
    await systemClock.sleep(20, call.signal);
  }
  if (given !== "") own.confirmations = [];
  return infoOf(options, name);
}

/** Creates the service. No reply contains credentials, and only `Add` returns a webhook secret. */
export function createGitSourceService(options: GitSourceServiceOptions): Service {
  const { state, policy, requests } = options;
  /** A stalled fetch must not delay the new settings. */
  const restart = (name: string): void => {
    requests.sources.get(name)?.running.abort(new CodedError("conflict", "The source changed"));
    requests.wake?.(name);
  };
  return implementService(GitSourceService, {
    async add(request, call) {
      const { name, credentials: { sshPrivateKey, ageKey } = {} } = request;
      if (sshPrivateKey) {
        await (await import("../../../adapters/git/ssh.ts")).checkPrivateKey(sshPrivateKey);
      }
      if (ageKey) await (await import("../../../lib/lang/sops/decrypt.ts")).parseAgeKeys(ageKey);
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
    async suspend({ name, suspended }, call) {
      // The stored account stays, also if it was removed or its name was given to another.
      await retryOnConflict(async () => {
        const { metadata, spec } = getNamed(state, GitSource, name);
        const draft = draftOf(GitSource, metadata, { spec: { ...spec, suspended } });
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
  });
}
