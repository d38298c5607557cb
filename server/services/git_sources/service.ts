// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that writes GitSource resources and starts syncs. Only Admins may call it. @module */

import { systemClock } from "../../../base/clock.ts";
import { CodedError } from "../../../base/errors.ts";
import { retryOnConflict } from "../../../base/retry.ts";
import { requestsOf, type SyncRequests } from "../../../controllers/git_sources/sync_requests.ts";
import type { Runtime } from "../../../cosi/engine/runtime.ts";
import type { AccessPolicy } from "../../../cosi/remote/access_policy.ts";
import type { Resource } from "../../../cosi/resource.ts";
import type { StateCore } from "../../../cosi/state/core.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  removeResource,
} from "../../../cosi/typed.ts";
import { parseHostKeys } from "../../../git/remote.ts";
import {
  GitSourceService,
  type SyncGitSourceRequest,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { ConfigSecret, secretNameOf } from "../../../resources/config/config_secret.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import {
  credentialIdsOf,
  GitSource,
  intervalSecondsOf,
} from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { type CallContext, implementService, type Service } from "../../../rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { putCredential } from "../../changes/credentials.ts";
import { secretPrefixOf } from "../../changes/inline_git_source.ts";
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

function getSource(state: StateCore, name: string): Resource<typeof GitSource> {
  const source = peekResource(state, GitSource, name);
  if (source !== undefined) return source;
  const shown = JSON.stringify(name.slice(0, 64));
  throw new CodedError("notFound", `There is no git source ${shown}; see "batuta ctl source list"`);
}

function infoOf({ state, requests, url }: GitSourceServiceOptions, name: string) {
  const { spec } = getSource(state, name);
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

/** Deletes the secrets that `Add` created for a source, unless a source still names them. */
async function removeUnusedSecrets(state: StateCore, name: string): Promise<void> {
  const used = listResources(state, GitSource).flatMap(({ metadata, spec }) =>
    metadata.phase === "running" ? credentialIdsOf(spec) : []
  );
  for (const { metadata } of listResources(state, ConfigSecret)) {
    const isOwn = originOf(metadata.id) && secretNameOf(metadata).startsWith(secretPrefixOf(name));
    if (isOwn && !used.includes(metadata.id)) {
      await removeResource(state, ConfigSecret, metadata.id);
    }
  }
}

async function waitWhile({ signal }: CallContext, isBusy: () => unknown): Promise<void> {
  while (!signal.aborted && isBusy()) await systemClock.sleep(20, signal);
}

async function sync(
  options: GitSourceServiceOptions,
  { name, confirmation }: SyncGitSourceRequest,
  call: CallContext,
) {
  const { state, authorizer, requests, runtime } = options;
  getSource(state, name);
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
  await waitWhile(call, () => runtime.progressOf(GitSourceStatus, name).isReconciling);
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
      const { name, credentials: { sshPrivateKey } = {} } = request;
      if (sshPrivateKey) await (await import("../../../git/ssh.ts")).checkPrivateKey(sshPrivateKey);
      const { spec, secrets, webhookSecret } = readAddRequest(state, request);
      await retryOnConflict(async () => {
        const stored = peekResource(state, GitSource, name)?.metadata;
        const draft = draftOf(GitSource, stored ?? newMetadata(GitSource, name), { spec });
        const verb = stored ? "update" : "create";
        // A refused source must not replace the stored credentials.
        policy.check(verb, draft.metadata, call, draft);
        policy.complete?.(draft, call);
        for (const [secret, value] of secrets) await putCredential(state, spec.url, secret, value);
        await writeAsClient({ state, policy, caller: call }, verb, draft);
      });
      restart(name);
      await removeUnusedSecrets(state, name);
      return { webhookSecret, webhookUrl: infoOf(options, name).webhookUrl };
    },
    list: () => ({
      sources: state.snapshot(GitSource).map(({ metadata }) => infoOf(options, metadata.id)),
    }),
    sync: (request, call) => sync(options, request, call),
    async suspend({ name, suspended }, call) {
      // The stored account stays, also if it was removed or its name was given to another.
      await retryOnConflict(async () => {
        const { metadata, spec } = getSource(state, name);
        const draft = draftOf(GitSource, metadata, { spec: { ...spec, suspended } });
        const record = policy.record?.("update", metadata, call, draft);
        await state.update(draft);
        record?.();
      });
      return {};
    },
    async remove({ name }, call) {
      const { metadata } = getSource(state, name);
      const record = policy.record?.("destroy", metadata, call);
      await removeResource(state, GitSource, name);
      record?.();
      restart(name);
      await removeUnusedSecrets(state, name);
      await waitWhile(call, () => state.peek(metadata)?.metadata.phase === "tearingDown");
      return {};
    },
  });
}
