// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says whether a cluster's etcd survives the loss of one failure domain. @module */

import { isQuorum } from "./quorum.ts";
import { peekDomains } from "../../shared/failure_domains.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { domainSizesOf } from "../../../resources/cluster/failure_domains.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { countedNodes } from "../../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";

/**
 * Names the domain whose loss costs the quorum, or may cost it; absent if there is none. A single
 * control plane is never redundant, so it is not reported.
 */
export function describeQuorumDomain(state: StateView, cluster: string): string | undefined {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const planes = countedNodes(
    listResources(state, MachineSetNode, labels).map(({ metadata }) => metadata),
  );
  const domains = peekDomains(state, cluster, planes);
  const total = planes.length;
  if (domains === undefined || total < 2) return undefined;
  const sizes = domainSizesOf(domains.byMachine.values());
  const unknown = sizes.get("") ?? 0;
  sizes.delete("");
  const [name, size] = [...sizes].sort(([a, x], [b, y]) => y - x || (a < b ? -1 : 1))[0] ?? ["", 0];
  if (!isQuorum(total - size, total)) {
    return `the loss of ${domains.label}=${name} costs etcd its quorum, because ${size} of the ` +
      `${total} control planes ${size === 1 ? "is" : "are"} there`;
  }
  return isQuorum(total - size - unknown, total)
    ? undefined
    : `the loss of one failure domain may cost etcd its quorum, because no label ` +
      `${domains.label} is known for ${unknown} of the ${total} control planes`;
}
