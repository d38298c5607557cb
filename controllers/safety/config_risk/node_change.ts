// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the configuration changes that stop a Node's pods, although Talos applies them live. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import { addedTaints, formatTaint, isEvicting } from "../../../talos/config/node_metadata.ts";
import type { Risk } from "../risk_decision.ts";
import { findNodeIpRisks } from "./node_addresses.ts";
import type { NodeFacts } from "./node_facts.ts";
import { findRenameRisks } from "./node_name.ts";
import type { ConfigSummary } from "./summary.ts";

/**
 * Both need a drain. A new name or node IP also needs a reboot, because the CNI and the DaemonSet pods
 * keep the old pod range and address.
 */
export type NodeChange = "identity" | "taint";

/** The risks of such changes. */
export function findNodeRisks(
  wanted: ConfigSummary,
  applied: ConfigSummary,
  node: NodeFacts,
): Risk[] {
  if (node.name === "") return [];
  const taints = addedTaints(applied.node.taints, wanted.node.taints).filter(isEvicting);
  return [
    ...findRenameRisks(wanted.naming, applied.naming, node),
    ...findNodeIpRisks(wanted.addressing, applied.addressing, node.addresses),
    ...taints.map(formatTaint).map((taint) => ({
      reason: RiskReason.TaintEvictsPods(
        `the taint ${taint} removes every pod that does not tolerate it: the node needs a drain first`,
      ),
      advice: "use NoSchedule, which leaves running pods alone",
      isCertain: false,
      change: taint,
    })),
  ];
}

/** The kind of change that the results of {@linkcode findNodeRisks} amount to. */
export function nodeChangeOf(risks: readonly Risk[]): NodeChange | undefined {
  if (risks.length === 0) return undefined;
  const { code } = RiskReason.NodeIdentityChanged;
  return risks.some(({ reason }) => reason.code === code) ? "identity" : "taint";
}
