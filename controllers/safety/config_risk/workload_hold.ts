// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds a configuration for the risk checks that need the cluster's workloads. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { type Found, partitioned } from "../../../lib/cosi/inputs.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import type { Acceptance } from "../risk_decision.ts";
import { firewallChangeOf } from "./firewall_change.ts";
import { findPlacementHold } from "./placement_hold.ts";
import { findPortHold } from "./port_hold.ts";
import { schedulingChangeOf } from "./scheduling.ts";
import type { ConfigSummary } from "./summary.ts";

/** The configuration that a machine runs, and the one that it does not have yet. */
export type PendingConfig = Readonly<Record<"applied" | "wanted", ConfigSummary>>;

/** Wakes a machine when its own change has been checked, and when a port no longer holds it. */
export const WORKLOAD_CHECKS = partitioned(ClusterRiskStatus, LABEL_CLUSTER, (spec) => {
  const { placementChecks = {}, firewallChecks = {}, risks = [] } = spec ?? {};
  return {
    shared: risks.filter(({ code, verdict }) =>
      code === RiskReason.FirewallBlocksWorkload.code && verdict === RiskVerdict.UNACKNOWLEDGED
    ).map(({ id }) => id).join(),
    own: Object.keys({ ...placementChecks, ...firewallChecks })
      .map((id) => [id, `${placementChecks[id]} ${firewallChecks[id]}`] as const),
  };
});

/** Why a machine must not get its configuration yet. */
export function findWorkloadHold(
  machine: string,
  { applied, wanted }: PendingConfig,
  status: Found<typeof ClusterRiskStatus>,
  acceptance: Acceptance,
): Reason | undefined {
  const scheduling = schedulingChangeOf(applied.scheduling, wanted.scheduling);
  const firewall = firewallChangeOf(applied.firewall, wanted.firewall);
  return (scheduling && findPlacementHold(machine, scheduling, status, acceptance)) ??
    (firewall && findPortHold(machine, firewall, status, acceptance));
}
