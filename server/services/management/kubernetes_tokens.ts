// SPDX-License-Identifier: AGPL-3.0-or-later

/** Authorizes issuing, listing and revoking the tokens of the Kubernetes proxy. @module */

import type { TokenRequest, Tokens } from "../../../access/issuer/tokens.ts";
import { tokenIdOf } from "../../../access/signature/bearer.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  KubernetesTokenService,
  type KubernetesTokenSpec,
} from "../../../proto/gen/batuta/kubernetes_pb.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { KubernetesToken } from "../../../resources/kubernetes/session.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { requireGroups } from "../../proxy/kubernetes/admission.ts";

const resourceType = KubernetesToken.type;

/** Authorizes, issues and audits a token. */
export async function issueToken(
  authorizer: Authorizer,
  tokens: Tokens,
  caller: Caller,
  order: TokenRequest,
): Promise<string> {
  const { principal, cluster, as } = order;
  if (as === undefined) requireGroups(authorizer, principal, cluster);
  else authorizer.require(principal, "Operator", cluster);
  const token = await tokens.issue(order);
  const details = as && { kube_user: as.user, kube_groups: as.groups };
  authorizer.audit(caller, principal, {
    type: "create",
    resourceType,
    resourceId: tokenIdOf(token),
    cluster,
    details,
  });
  return token;
}

/** Creates the gRPC service that lists and revokes tokens. */
export function createTokenService(authorizer: Authorizer, tokens: Tokens): Service {
  const managedBy = (call: Caller): Map<string, KubernetesTokenSpec> => {
    const principal = authorizer.principalOf(call);
    // A read-only key must not revoke the tokens that its account issued for other users.
    const managed = tokens.list().filter(({ spec }) =>
      spec.userId === principal.userId && spec.user === "" ||
      satisfies(authorizer.permissionsOn(principal, spec.cluster).role, "Operator")
    );
    return new Map(managed.map(({ metadata, spec }) => [metadata.id, spec]));
  };
  return implementStrictService(KubernetesTokenService, {
    list: ({ cluster }, call) => {
      const found = [...managedBy(call)].filter(([, spec]) =>
        cluster === "" || spec.cluster === cluster
      );
      if (cluster !== "" && found.length === 0) {
        // A mistyped cluster name must give an error, not an empty list.
        requireGroups(authorizer, authorizer.principalOf(call), cluster);
        tokens.uuidOf(cluster);
      }
      return { tokens: Object.fromEntries(found) };
    },
    revoke: async ({ ids }, call) => {
      const managed = managedBy(call);
      // Truncated, because a user may pass a token instead of its ID.
      const unknown = ids.filter((id) => !managed.has(id)).slice(0, 10).map((id) =>
        JSON.stringify(id.slice(0, 32))
      );
      if (unknown.length > 0) {
        throw new CodedError(
          "notFound",
          `Cannot revoke ${
            unknown.join(", ")
          }: not among the IDs of "batuta ctl kubetoken list" (the kubeconfig tokens that you may revoke)`,
        );
      }
      await Promise.all([...new Set(ids)].map(async (resourceId) => {
        await tokens.revoke(resourceId);
        const cluster = managed.get(resourceId)?.cluster;
        authorizer.audit(call, authorizer.principalOf(call), {
          type: "destroy",
          resourceType,
          resourceId,
          cluster,
        });
      }));
      return {};
    },
  });
}
