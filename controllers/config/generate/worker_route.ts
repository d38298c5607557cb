// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which control planes a worker's configuration names, and when their name becomes its
 * endpoint.
 *
 * A running worker changes in two steps. KubePrism stops using a name that it could not resolve, so
 * the endpoint follows only after the host entries have passed the health gate.
 *
 * @module
 */

import { derived, type Found, narrowed, partitioned } from "../../../lib/cosi/inputs.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { ClusterEndpointSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  type ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { routeInText, type WorkerRoute } from "../../../talos/config/generate/worker_endpoint.ts";
import { isRefused } from "../last_change.ts";

function addressesOf(spec: ClusterEndpointSpec | undefined): string[] | undefined {
  return spec?.ownAddresses && [...new Set(Object.values(spec.ownAddresses.byMachine))].sort();
}

/** The input for the control planes' own addresses; absent while the cluster has no such list. */
export const CONTROL_PLANE_ADDRESSES = derived({
  endpoint: partitioned(ClusterEndpoint, LABEL_CLUSTER, (spec) => ({
    shared: addressesOf(spec),
    own: [],
  })),
}, ({ endpoint }) => addressesOf(endpoint?.spec));

/** The input for the applied configuration. Only the changes that can alter a route reconcile. */
export const APPLIED_CONFIG = narrowed(ClusterMachineConfigStatus, (spec) => {
  const running = spec && routeInText(spec.redactedCurrentMachineConfig);
  return {
    isRefused: running !== undefined && spec?.lastConfigError !== "",
    awaitsName: running?.usesName === false && spec?.gate === GateState.NONE,
  };
});

/** What the route of a worker depends on. */
export interface RouteFacts {
  readonly addresses: readonly string[];
  readonly current: Found<typeof ClusterMachineConfig>;
  readonly status: Found<typeof ClusterMachineConfigStatus>;
  /** The present hash of the inputs that only a user changes. */
  readonly inputsSha256: string;
}

/** The route for the worker's next configuration. */
export function decideRoute({ addresses, current, status, inputsSha256 }: RouteFacts): WorkerRoute {
  if (!status?.spec.clusterMachineConfigSha256) return { addresses, usesName: true };
  const stored = current && routeInText(new TextDecoder().decode(current.spec.data));
  // With other addresses, a configuration that has cut the machine off would be tried again.
  // The worker gets them all the same, by `lifecycle/apply/address_update.ts`.
  const isSameChange = current?.spec.origin?.inputsSha256 === inputsSha256;
  if (stored && isSameChange && isRefused(status, current)) return stored;
  const running = routeInText(status.spec.redactedCurrentMachineConfig);
  const usesName = running !== undefined &&
    (running.usesName || stored?.usesName === true || status.spec.gate === GateState.NONE);
  return { addresses, usesName };
}
