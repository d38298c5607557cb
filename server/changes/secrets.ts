// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks, stores and records the versions of write-only secrets. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import {
  draftOf,
  newMetadata,
  peekResource,
  selectionOf,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { isSecretName, SECRET_NAME_RULE } from "../../lib/lang/secret_references.ts";
import { PastChangeSchema } from "../../proto/gen/batuta/history_pb.ts";
import { refuseIfMoving } from "../../resources/cluster/move_rules.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  clusterOfScope,
  ConfigSecret,
  describeSecret,
  HISTORY_VERSION_KEY,
  listedSecrets,
  secretId,
  valuesOf,
} from "../../resources/config/config_secret.ts";
import { originOf } from "../../resources/config/credentials.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { nextSecretSpec, usersOfCredential } from "./credentials.ts";
import type { ChangeHistory } from "./history/change_history.ts";
import { findOrphanedCluster } from "../../access/accounts/orphans.ts";
import { isOrphanedSecret } from "../../resources/auth/orphaned_access.ts";

/** Where the changes of secrets are recorded. */
export interface SecretRecords {
  readonly authorizer: Authorizer;
  /** Absent if the server records no history. */
  readonly book?: Pick<ChangeHistory, "add"> | undefined;
}

type Secret = Resource<typeof ConfigSecret>;

/** Identifies a secret. */
export interface Named {
  /** A cluster or an origin. */
  cluster: string;
  readonly name: string;
}

/** A new value, or else the earlier version to restore. */
type Request = Named & { readonly value: string; readonly restoreVersion: number };

/** Size of a secret. @limit Clusters */
const MAX_VALUE_BYTES = 64 << 10;
/**
 * Secrets of a cluster. Every line of a machine's log is searched for the secrets of its cluster.
 *
 * @limit Clusters
 */
const MAX_PER_CLUSTER = 100;

/** Audits a change, and adds it to the history with only the versions; 0 stands for no secret. */
export function recordSecret(
  { authorizer, book }: SecretRecords,
  call: Caller,
  { cluster: scope, name }: Named,
  [before, after]: readonly [number, number],
): void {
  const cluster = clusterOfScope(scope) ?? "";
  const [id, principal] = [secretId(scope, name), authorizer.principalOf(call)];
  const [type, verb] = after === 0
    ? ["destroy", "deleted"] as const
    : before === 0
    ? ["create", "created"] as const
    : ["update", "updated"] as const;
  authorizer.audit(call, principal, {
    type,
    resourceType: ConfigSecret.type,
    resourceId: id,
    cluster,
  });
  const contentOf = (version: number) =>
    version === 0 ? undefined : { annotations: { [HISTORY_VERSION_KEY]: String(version) } };
  book?.add(create(PastChangeSchema, {
    actor: principal.identity,
    verb,
    type: ConfigSecret.type,
    id,
    cluster,
    before: contentOf(before),
    after: contentOf(after),
  }));
}

/** Throws `invalidArgument` for a malformed name or scope. */
export function checkNames({ cluster, name }: Named): void {
  if (!isSecretName(name)) {
    // The name is not quoted, because a value may have been passed in its place.
    throw new CodedError("invalidArgument", `The name of a secret ${SECRET_NAME_RULE}`);
  }
  if (!/^[^\s/\p{C}]{1,253}$/u.test(originOf(cluster).replace("://", "") || cluster)) {
    throw new CodedError(
      "invalidArgument",
      `${JSON.stringify(cluster)} is not a cluster name or a URL`,
    );
  }
}

/** Throws while the cluster moves between servers, because the move would lose the change. */
export function requireNotMoving(state: StateView, named: Named): void {
  refuseIfMoving([named], (subject, rule) => {
    throw new CodedError(
      "failedPrecondition",
      `Cannot change secret "${named.name}": ${subject} ${rule}`,
    );
  }, { find: (type, id) => peekResource(state, type, id) });
}

/** The value that a request gives the secret. */
function valueOf(request: Request, stored: Secret | undefined): string {
  const { cluster, name, value, restoreVersion } = request;
  const refuse = (reason: string) =>
    new CodedError(
      "invalidArgument",
      `Cannot set ${describeSecret({ cluster, name })}: ${reason}`,
    );
  if (restoreVersion === 0) {
    if (value === "") throw refuse("the value is empty");
    if (new TextEncoder().encode(value).length <= MAX_VALUE_BYTES) return value;
    throw refuse(`the value is larger than ${MAX_VALUE_BYTES >> 10} KiB`);
  }
  if (value !== "") throw refuse("the request has both a value and a version to restore");
  if (stored === undefined) throw refuse("it does not exist, so it has no earlier value");
  const [values, { version }] = [valuesOf([stored]), stored.metadata];
  const restored = values[version - restoreVersion];
  if (restored !== undefined) return restored;
  const oldest = version - values.length + 1;
  throw refuse(`the server has versions ${oldest} to ${version}, but not ${restoreVersion}`);
}

/** The next version of a secret; `undefined` if it has the value already. */
export function nextVersionOf(state: StateView, request: Request): RawResource | undefined {
  const { cluster, name } = request;
  const id = secretId(cluster, name);
  const labels = clusterOfScope(cluster) ? { [LABEL_CLUSTER]: cluster } : {};
  const stored = peekResource(state, ConfigSecret, id);
  const value = valueOf(request, stored);
  // Only a caller who sends the value may bind it to other CAs.
  const cas = request.restoreVersion === 0
    ? usersOfCredential(state, id).map(({ spec }) => spec.ca)
    : stored?.spec.cas ?? [];
  // Otherwise a new cluster could go back to the values of a deleted one.
  const isOrphaned = stored &&
    isOrphanedSecret(findOrphanedCluster(state, cluster), stored.metadata);
  const spec = nextSecretSpec(isOrphaned ? undefined : stored, value, cas);
  if (spec === undefined) return undefined;
  requireNotMoving(state, request);
  const siblings = state.snapshot(ConfigSecret, selectionOf({ [LABEL_CLUSTER]: cluster }));
  if (!stored && siblings.length >= MAX_PER_CLUSTER) {
    throw new CodedError(
      "invalidArgument",
      `Cannot set ${
        describeSecret({ cluster, name })
      }: the cluster has ${MAX_PER_CLUSTER} secrets, which is the limit`,
    );
  }
  const { metadata, protoSpec } = draftOf(
    ConfigSecret,
    stored?.metadata ?? newMetadata(ConfigSecret, id),
    { labels, spec },
  );
  return new RawResource({ ...metadata, version: (stored?.metadata.version ?? 0) + 1 }, protoSpec);
}

/** Stores the result of {@linkcode nextVersionOf}. Throws `conflict` if another write came first. */
export async function storeSecret(
  state: StateCore,
  { metadata, protoSpec }: Pick<RawResource, "metadata" | "protoSpec">,
): Promise<void> {
  const draft = {
    metadata: { ...metadata, version: metadata.version - 1 },
    protoSpec,
    yamlSpec: "",
  };
  await (metadata.version === 1 ? state.create(draft) : state.update(draft));
}

/** The patches and manifest groups that list a secret of a cluster, as `TYPE/ID`. */
export function listingResources(state: StateView, { cluster, name }: Named): string[] {
  return [ConfigPatch, KubernetesManifestGroup]
    .flatMap((type) => state.snapshot(type, selectionOf({ [LABEL_CLUSTER]: cluster })))
    .filter(({ metadata }) =>
      metadata.phase === "running" && listedSecrets(metadata).includes(name)
    )
    .map(({ metadata: { type, id } }) => `${type}/${id}`);
}
