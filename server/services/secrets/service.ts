// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that sets, lists and deletes write-only secrets. It never returns a value. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../base/errors.ts";
import { refOf, type Resource } from "../../../cosi/resource.ts";
import type { StateCore } from "../../../cosi/state/core.ts";
import { RawResource } from "../../../cosi/state/raw_resource.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  selectionOf,
} from "../../../cosi/typed.ts";
import { isSecretName, SECRET_NAME_RULE } from "../../../lang/secret_references.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { SecretService, type SetSecretRequest } from "../../../proto/gen/batuta/secret_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  clusterOfScope,
  ConfigSecret,
  describeSecret,
  HISTORY_VERSION_KEY,
  listedSecrets,
  secretId,
  secretNameOf,
  secretScopeOf,
  valuesOf,
} from "../../../resources/config/config_secret.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/kubernetes_manifest_group.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { describeRisk, unacknowledgedOf } from "../../../resources/risk/risk.ts";
import type { Caller } from "../../../rpc/grpc/caller.ts";
import { implementService, type Service } from "../../../rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ChangeSets } from "../../changes/change_sets.ts";
import { nextSecretSpec, usersOfCredential } from "../../changes/credentials.ts";
import type { ChangeHistory } from "../../changes/history/change_history.ts";
import { requesterOf } from "../../view/preview/trial.ts";
import { retryOnConflict } from "../../../base/retry.ts";

export interface SecretServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly changeSets: Pick<ChangeSets, "planHidden">;
  /** Absent if the server records no history. */
  readonly book: Pick<ChangeHistory, "add"> | undefined;
}

type Secret = Resource<typeof ConfigSecret>;

interface Named {
  /** A cluster or an origin. */
  cluster: string;
  readonly name: string;
}

const MAX_VALUE_BYTES = 64 << 10;
/** Every line of a machine's log is searched for the secrets of its cluster. */
const MAX_PER_CLUSTER = 100;

/** Audits a change, and adds it to the history with only the versions; 0 stands for no secret. */
function record(
  { authorizer, book }: SecretServiceOptions,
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

/** Creates the service. */
export function createSecretService(options: SecretServiceOptions): Service {
  const { state, authorizer, changeSets } = options;
  const admit = (call: Caller, named: Named): string => {
    named.cluster = originOf(named.cluster) || named.cluster;
    authorizer.require(authorizer.principalOf(call), ...roleFor(named.cluster));
    checkNames(named);
    return secretId(named.cluster, named.name);
  };
  return implementService(SecretService, {
    async set(request, call) {
      const id = admit(call, request);
      await retryOnConflict(async () => {
        const next = nextVersionOf(state, request);
        if (next === undefined) return;
        checkPlan(request, await changeSets.planHidden(next, requesterOf(call)));
        await store(state, next);
        record(options, call, request, [next.metadata.version - 1, next.metadata.version]);
      });
      const secret = peekResource(state, ConfigSecret, id);
      return secret === undefined ? {} : infoOf(state, secret);
    },
    async plan(request, call) {
      admit(call, request);
      const next = nextVersionOf(state, request);
      return next === undefined ? {} : await changeSets.planHidden(next, requesterOf(call));
    },
    list({ cluster }, call) {
      const principal = authorizer.principalOf(call);
      const scope = originOf(cluster) || cluster;
      if (scope !== "") authorizer.require(principal, ...roleFor(scope));
      const secrets = listResources(state, ConfigSecret).filter(({ metadata }) => {
        if (scope !== "") return secretScopeOf(metadata) === scope;
        const [role, cluster] = roleFor(secretScopeOf(metadata));
        return satisfies(authorizer.permissionsOn(principal, cluster).role, role);
      });
      return { secrets: secrets.map((secret) => infoOf(state, secret)) };
    },
    async delete(request, call) {
      const ref = refOf(ConfigSecret, admit(call, request));
      const action = `Cannot delete ${describeSecret(request)}`;
      const stored = state.peek(ref);
      if (!stored) throw new CodedError("notFound", `${action}: it does not exist`);
      const users = usersOf(state, request);
      if (users.length > 0) {
        throw new CodedError(
          "failedPrecondition",
          `${action}: it is used by ${users.join(", ")}; change or delete those first`,
        );
      }
      await state.destroy(ref);
      record(options, call, request, [stored.metadata.version, 0]);
      return {};
    },
  });
}

function roleFor(scope: string): [role: Role, cluster?: string] {
  return clusterOfScope(scope) === undefined ? ["Admin"] : ["Operator", scope];
}

function checkNames({ cluster, name }: Named): void {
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

/** The value that a request gives the secret. */
function valueOf(request: SetSecretRequest, stored: Secret | undefined): string {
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
function nextVersionOf(state: StateCore, request: SetSecretRequest): RawResource | undefined {
  const { cluster, name } = request;
  const id = secretId(cluster, name);
  const labels = clusterOfScope(cluster) ? { [LABEL_CLUSTER]: cluster } : {};
  const stored = peekResource(state, ConfigSecret, id);
  const value = valueOf(request, stored);
  // Only a caller who sends the value may bind it to other CAs.
  const cas = request.restoreVersion === 0
    ? usersOfCredential(state, id).map(({ spec }) => spec.ca)
    : stored?.spec.cas ?? [];
  const spec = nextSecretSpec(stored, value, cas);
  if (spec === undefined) return undefined;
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

async function store(state: StateCore, { metadata, protoSpec }: RawResource): Promise<void> {
  const draft = {
    metadata: { ...metadata, version: metadata.version - 1 },
    protoSpec,
    yamlSpec: "",
  };
  await (metadata.version === 1 ? state.create(draft) : state.update(draft));
}

function checkPlan({ cluster, name, force }: SetSecretRequest, { preview }: ChangePlan): void {
  const reasons = [
    ...force ? [] : preview?.problems.map(({ text }) => text) ?? [],
    ...unacknowledgedOf(preview).map(describeRisk),
  ];
  if (reasons.length === 0) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot set ${describeSecret({ cluster, name })}: ${reasons.join("; ")}`,
  );
}

function usersOf(state: StateCore, { cluster, name }: Named): string[] {
  if (clusterOfScope(cluster) === undefined) {
    return usersOfCredential(state, secretId(cluster, name))
      .map(({ metadata: { type, id } }) => `${type}/${id}`);
  }
  return [ConfigPatch, KubernetesManifestGroup]
    .flatMap((type) => state.snapshot(type, selectionOf({ [LABEL_CLUSTER]: cluster })))
    .filter(({ metadata }) =>
      metadata.phase === "running" && listedSecrets(metadata).includes(name)
    )
    .map(({ metadata: { type, id } }) => `${type}/${id}`);
}

function infoOf(state: StateCore, { metadata }: Secret) {
  const named = { cluster: secretScopeOf(metadata), name: secretNameOf(metadata) };
  const { version, created, updated } = metadata;
  const updatedMs = Number((version === 1 ? created : updated)?.seconds ?? 0) * 1000;
  return { ...named, version, updatedMs, usedBy: usersOf(state, named) };
}
