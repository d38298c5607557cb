// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns in a plan that etcd cannot keep its quorum while a member restarts. @module */

import {
  etcdFaultOf,
  isEtcdHealthUnknown,
  isEtcdMember,
} from "../../../controllers/safety/etcd/etcd_health.ts";
import { canSpareOne } from "../../../controllers/safety/etcd/quorum.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { counted } from "./context.ts";

/** One wording for both, so that a plan that has both shows the warning once. */
const ACTION = "reboots or restarts etcd";

/** The warning for a machine set of control planes; `undefined` if etcd can spare a member. */
export function quorumWarning(state: StateView, set: string): string | undefined {
  const members = listResources(state, ClusterMachineStatus, { [LABEL_MACHINE_SET]: set })
    .filter(isEtcdMember);
  const healthy = members.filter((member) => etcdFaultOf(member) === "").length;
  if (!canSpareOne(members.length, healthy - 1)) {
    const unknown = members.filter(isEtcdHealthUnknown).length;
    const finding = unknown > 0 && healthy + unknown === members.length
      ? `The health of ${unknown} of ${members.length} etcd members is not known yet`
      : `etcd has ${healthy} of ${members.length} members healthy`;
    return `${finding}: no healthy control plane ${ACTION} until etcd can keep its quorum without it.`;
  }
  if (members.length === 0 || members.length > 2) return undefined;
  const size = counted(members, "member");
  return `etcd has only ${size}: the Kubernetes API is unavailable while a control plane ${ACTION}.`;
}
