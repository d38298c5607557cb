// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk of the removals that deletion protection holds, because no plan has shown them. @module */

import { sh } from "../../../lib/base/shell.ts";
import { derived, many } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { lacksConsent, verdictOf } from "../../../resources/cluster/wipe_consent.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { LocatedRisk, Risk } from "../risk_decision.ts";

/** An approval covers exactly these members, and none that joins again later. */
function changeOf(nodes: readonly Metadata[]): string {
  return nodes.map(({ id, created }) => `${id} ${instantMs(created)}`).sort().join();
}

function machinesOf({ length }: readonly Metadata[]): string {
  return length === 1 ? "1 machine" : `${length} machines`;
}

/** The one risk of all held removals among the MachineSetNodes of a cluster; none without any. */
export function findHeldRemovals(nodes: readonly Metadata[]): LocatedRisk[] {
  const held = nodes.filter((node) => lacksConsent(node) && verdictOf(node) === "held");
  const [first] = held;
  if (first === undefined) return [];
  const machines = held.map(({ id }) => id);
  const cancel = sh`batuta ctl machine wipe ${first.id} --cancel`;
  const risk = {
    reason: RiskReason.DeletionProtected(
      `the cluster has deletion protection, and changes without a plan would wipe ${
        machinesOf(held)
      }`,
    ),
    advice: `keep each machine, as with "${cancel}"`,
    isCertain: false,
    change: changeOf(held),
  };
  return [{ risk, machines }];
}

/** The risk of deleting a machine set that still has these MachineSetNodes. */
export function riskOfSetRemoval(set: string, nodes: readonly Metadata[]): Risk {
  return {
    reason: RiskReason.DeletionProtected(
      `the cluster has deletion protection, and the deletion would wipe ${machinesOf(nodes)}`,
    ),
    advice: "keep the machine set",
    isCertain: false,
    change: `${set} ${changeOf(nodes)}`,
  };
}

/** The risk of unregistering a member that its set cannot spare. */
export function riskOfUnregistering(set: Metadata, node: Metadata): Risk {
  const loss = isControlPlane(set)
    ? "half of its control planes"
    : `all machines of set "${set.id}"`;
  return {
    reason: RiskReason.DeletionProtected(
      `the cluster has deletion protection, and would lose ${loss}`,
    ),
    advice: "add another machine first",
    isCertain: false,
    change: `link ${changeOf([node])}`,
  };
}

/** For a Cluster: the risk of its held removals. */
export const PENDING_HELD_REMOVALS = derived(
  { nodes: many(MachineSetNode, LABEL_CLUSTER) },
  ({ nodes }) => findHeldRemovals(nodes.map(({ metadata }) => metadata)),
);
