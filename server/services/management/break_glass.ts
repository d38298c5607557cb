// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorizes and audits every request for break-glass credentials, which reach a cluster without
 * the server.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { refuseBearer } from "../../../access/permissions/bearer_limits.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterTaint } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { findMainAddress } from "../../../resources/machine/machine_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { type Bundle, bundleFromJson } from "../../../talos/config/secrets/bundle.ts";
import type { Authorizer } from "../../api/authorizer.ts";

export interface BreakGlassOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  /** The setting `auth.breakGlass`. */
  readonly isAllowed: boolean;
}

/** Marks the cluster as tainted, and returns its CAs for signing. Requires the Admin role. */
export async function breakGlass(
  { state, authorizer, isAllowed }: BreakGlassOptions,
  call: Caller,
  cluster: string,
): Promise<Bundle> {
  const principal = authorizer.principalOf(call);
  authorizer.require(principal, "Admin", cluster);
  refuseBearer(principal, "issue break-glass credentials");
  const what = `Cannot issue break-glass credentials for cluster "${cluster}"`;
  if (!isAllowed) {
    throw new CodedError(
      "permissionDenied",
      `${what}: not allowed; set auth.breakGlass: true in the configuration of the server`,
    );
  }
  const secret = await taintCluster(state, cluster, what);
  authorizer.audit(call, principal, {
    type: "management_access",
    cluster,
    details: { break_glass: { full_method_name: call.path } },
  });
  return secret;
}

/**
 * Records that credentials of a cluster exist outside the server, and returns its secrets.
 *
 * @param what The start of an error message.
 */
export async function taintCluster(
  state: StateCore,
  cluster: string,
  what: string,
): Promise<Bundle> {
  const phase = peekResource(state, Cluster, cluster)?.metadata.phase;
  if (phase === undefined) throw new CodedError("notFound", `${what}: it does not exist`);
  // The taint could outlive the cluster and apply to the next cluster of this name.
  if (phase !== "running") {
    throw new CodedError("failedPrecondition", `${what}: it is being removed`);
  }
  const secret = peekResource(state, ClusterSecret, cluster);
  if (secret === undefined) {
    throw new CodedError(
      "unavailable",
      `${what}: it has no secrets yet (the server has not generated its CAs); try again shortly`,
    );
  }
  const mark = {
    spec: { lastIssued: timestampFromMs(Date.now()) },
    labels: { [LABEL_CLUSTER]: cluster },
  };
  try {
    await putResource(state, ClusterTaint, { id: cluster, ...mark });
  } catch (error) {
    // A concurrent call has already written the taint.
    if (codeOf(error) !== "alreadyExists" && codeOf(error) !== "conflict") throw error;
  }
  return bundleFromJson(new TextDecoder().decode(secret.spec.data));
}

/** Returns an address of each control plane node that is reachable without the server. */
export function directAddresses(state: StateCore, cluster: string): string[] {
  return listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata }) => LABEL_CONTROL_PLANE_ROLE in metadata.labels)
    .flatMap(({ metadata }) => peekResource(state, MachineStatus, metadata.id) ?? [])
    .flatMap(({ spec }) => findMainAddress(spec) ?? []);
}
