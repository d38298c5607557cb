// SPDX-License-Identifier: AGPL-3.0-or-later

/** How an operation reads the decision about its node. @module */

import { about, type Reason } from "../../../lib/base/reason.ts";
import { derived, partitioned, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { MachineDisruptionSpec } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type ClusterDrainStatusSpec,
  type NodeDrain,
  NodeDrain_State as State,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { SESSION } from "../observer/verdict.ts";

/** The input for the machine with the primary's ID. No permission outlasts a server restart. */
export const NODE_DRAIN = derived({
  status: partitioned(ClusterDrainStatus, LABEL_CLUSTER, (spec) => ({
    own: (spec?.drains ?? []).map(({ machine, request, session, state, reason, mustYield }) =>
      [machine, [request, session, state, reason, mustYield]] as const
    ),
  })),
  session: quiet(SESSION),
}, ({ status, session }, { metadata: { id } }): NodeDrain | undefined => {
  const drain = status?.spec.drains.find(({ machine }) => machine === id);
  return drain?.state === State.ALLOWED && drain.session !== session ? undefined : drain;
});

/** Identifies one drain of a node that goes down. */
export function drainRequestOf({ id, since }: MachineDisruptionSpec): string {
  return `${id}/${instantMs(since)}`;
}

/** Why the workloads cannot spare the node yet; absent if they can. */
export function findReplicaWait(drain: NodeDrain | undefined, request: string): Reason | undefined {
  const own = drain?.request === request ? drain : undefined;
  if (own?.state === State.ALLOWED) return undefined;
  return own?.reason
    ? about(storedReason(own.reasonCode, own.reason), own.stoppedBy, "workload")
    : DisruptionReason.WaitingForReplicas("listing the pods");
}

/** Whether a failed replica or a refused eviction holds a drain. */
export function isBlocked({ state, reasonCode, reason }: NodeDrain): boolean {
  return state !== State.ALLOWED && reason !== "" &&
    storedReason(reasonCode, reason).severity !== "progress";
}

/** Whether the node must take pods again while it waits. */
export function needsUncordon(drain: NodeDrain | undefined, request: string): boolean {
  return drain?.request === request && [State.STOPPED, State.DEFERRED].includes(drain.state);
}

/** Whether a replica has stopped a drain of the cluster. */
export function hasStoppedDrain(spec: ClusterDrainStatusSpec | undefined): boolean {
  return spec?.drains.some(({ state }) => state === State.STOPPED) ?? false;
}
