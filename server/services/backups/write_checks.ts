// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of backup-related writes that need network access or the caller's role, which ordinary
 * validation rules do not have.
 *
 * @module
 */

import { equals, fromBinary } from "@bufbuild/protobuf";
import type { FindArchive } from "../../../adapters/backups/archive.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { listResources, peekResource, removeResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupS3Config } from "../../../resources/backup/backup_store.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { KubernetesToken } from "../../../resources/kubernetes/session.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";
import type { Authorizer } from "../../api/authorizer.ts";

export interface BackupCheckOptions {
  readonly state: StateCore;
  readonly authorizer: Pick<Authorizer, "principalOf">;
  readonly findArchive: FindArchive;
  /** The write is only validated, so no tokens are revoked. */
  readonly isDryRun?: boolean;
}

const PROBE_MS = 15_000;

/** A policy that tests a bucket before it is stored, and lets only Admins take over a deleted cluster. */
export function withBackupChecks(
  policy: AccessPolicy,
  { state, authorizer, findArchive, isDryRun = false }: BackupCheckOptions,
): AccessPolicy {
  const check: AccessPolicy["check"] = (verb, target, caller, draft) => {
    // A role on one cluster is not enough: the new cluster gets the secrets of another cluster.
    if (
      verb === "create" && restoredUuidOf(draft) && authorizer.principalOf(caller).role !== "Admin"
    ) {
      const text =
        `Cannot create a cluster with ${ANNOTATION_RESTORE_FROM}: it needs the role Admin`;
      throw new CodedError("permissionDenied", text);
    }
    policy.check(verb, target, caller, draft);
  };
  return {
    ...policy,
    check,
    prepare(verb, draft, caller) {
      const uuid = verb === "create" ? restoredUuidOf(draft) : undefined;
      if (draft.metadata.type !== EtcdBackupS3Config.type && uuid === undefined) {
        return policy.prepare?.(verb, draft, caller);
      }
      // Check first, so that only a valid, authorized write can probe a bucket or revoke tokens.
      check(verb, draft.metadata, caller, draft);
      if (uuid === undefined) return probeBucket(state, findArchive, draft);
      return isDryRun ? undefined : revokeTokens(state, uuid);
    },
  };
}

function restoredUuidOf(draft: ResourceDraft | undefined): string | undefined {
  const metadata = draft?.metadata;
  return metadata?.type === Cluster.type
    ? metadata.annotations[ANNOTATION_RESTORE_FROM]
    : undefined;
}

/** The tokens of a deleted cluster must not become valid again with its UUID. */
async function revokeTokens(state: StateCore, uuid: string): Promise<void> {
  for (const { metadata, spec } of listResources(state, KubernetesToken)) {
    if (spec.clusterUuid === uuid) await removeResource(state, KubernetesToken, metadata.id);
  }
}

async function probeBucket(
  state: StateCore,
  findArchive: FindArchive,
  { metadata: { id, type }, protoSpec }: ResourceDraft,
): Promise<void> {
  const { schema } = EtcdBackupS3Config;
  const bucket = fromBinary(schema, protoSpec);
  const stored = peekResource(state, EtcdBackupS3Config, id)?.spec;
  if (stored !== undefined && equals(schema, stored, bucket)) return;
  const late = new AbortController();
  const timer = setTimeout(
    () => late.abort(new Error(`no response within ${PROBE_MS / 1000} s`)),
    PROBE_MS,
  );
  try {
    await findArchive(bucket)?.probe(late.signal);
  } catch (error) {
    const text = `Cannot store ${type} "${id}": the bucket test failed: ${formatError(error)}`;
    throw new CodedError("invalidArgument", text);
  } finally {
    clearTimeout(timer);
  }
}
