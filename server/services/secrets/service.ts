// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that sets, lists and deletes write-only secrets. It never returns a value. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { SecretService, type SetSecretRequest } from "../../../proto/gen/batuta/secret_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import {
  clusterOfScope,
  ConfigSecret,
  describeSecret,
  secretId,
  secretNameOf,
  secretScopeOf,
} from "../../../resources/config/config_secret.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import { describeRisk, unacknowledgedOf } from "../../../resources/risk/risk.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ChangeSets } from "../../changes/change_sets.ts";
import { usersOfCredential } from "../../changes/credentials.ts";
import type { ChangeHistory } from "../../changes/history/change_history.ts";
import {
  checkNames,
  listingResources,
  type Named,
  nextVersionOf,
  recordSecret,
  requireNotMoving,
  storeSecret,
} from "../../changes/secrets.ts";
import { requesterOf } from "../../view/preview/trial.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";

export interface SecretServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly changeSets: Pick<ChangeSets, "planHidden">;
  /** Absent if the server records no history. */
  readonly book: Pick<ChangeHistory, "add"> | undefined;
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
  return implementStrictService(SecretService, {
    async set(request, call) {
      const id = admit(call, request);
      await retryOnConflict(async () => {
        const next = nextVersionOf(state, request);
        if (next === undefined) return;
        checkPlan(request, await changeSets.planHidden(next, requesterOf(call)));
        await storeSecret(state, next);
        recordSecret(options, call, request, [next.metadata.version - 1, next.metadata.version]);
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
      requireNotMoving(state, request);
      const users = usersOf(state, request);
      if (users.length > 0) {
        throw new CodedError(
          "failedPrecondition",
          `${action}: it is used by ${users.join(", ")}; change or delete those first`,
        );
      }
      await state.destroy(ref);
      recordSecret(options, call, request, [stored.metadata.version, 0]);
      return {};
    },
  });
}

type Secret = Resource<typeof ConfigSecret>;

function roleFor(scope: string): [role: Role, cluster?: string] {
  return clusterOfScope(scope) === undefined ? ["Admin"] : ["Operator", scope];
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
  return listingResources(state, { cluster, name });
}

function infoOf(state: StateCore, { metadata }: Secret) {
  const named = { cluster: secretScopeOf(metadata), name: secretNameOf(metadata) };
  const { version, created, updated } = metadata;
  const updatedMs = Number((version === 1 ? created : updated)?.seconds ?? 0) * 1000;
  return { ...named, version, updatedMs, usedBy: usersOf(state, named) };
}
