// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the actions that the server offers for an operation into previews. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import type { Operation_Action as Offer } from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { planCalls } from "../../core/operations/call_plan.ts";
import { revertPlan } from "../../core/preview/operation.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { clusterLock } from "../cluster/cluster_proposals.ts";
import {
  patchRetry,
  pausing,
  resumption,
  windowOpening,
} from "../cluster/maintenance_proposals.ts";
import { acknowledgement } from "../cluster/risks.tsx";
import { rebootCancellation } from "../cluster/rolling_reboot.tsx";
import { upgradeProposal } from "../upgrade/upgrade_proposals.ts";

function riskAcceptance(cluster: string, id: string): Proposal {
  return {
    title: `Acknowledge risk ${id}`,
    verb: "Acknowledge",
    async plan(api) {
      const status = await api.find(ClusterRiskStatus, cluster);
      const risk = status?.spec.risks.find((one) => one.id === id);
      if (risk === undefined) return { steps: [], problems: [`Risk ${id} no longer exists.`] };
      return await acknowledgement(risk, "").plan(api);
    },
  };
}

function findProposal(
  cluster: string,
  { kind, label, change, targets }: Offer,
  members: readonly MachineRow[],
): Proposal | undefined {
  const wanted = new Set(targets);
  const rows = members.filter(({ id }) => wanted.has(id));
  switch (kind) {
    case "pause":
      return { ...pausing(cluster, "", ""), verb: "Pause" };
    case "resume":
      return resumption(cluster);
    case "open-window":
      return windowOpening(cluster);
    case "unlock-cluster":
      return clusterLock(cluster, false);
    case "retry-patches":
      return patchRetry(cluster);
    case "revert":
      return {
        title: `Revert change ${change}`,
        verb: "Revert",
        plan: (api) => revertPlan(api, change),
      };
    case "retry-upgrade":
      return upgradeProposal(`Retry the upgrade of ${cluster}`, cluster, { retry: true });
    case "abort-upgrade":
      return upgradeProposal(`Roll back the upgrade of ${cluster}`, cluster, { abort: true });
    case "accept-risk":
      return riskAcceptance(cluster, targets[0] ?? "");
    case "uncordon":
      return {
        title: label,
        verb: "Uncordon",
        plan: (api) => planCalls(api, "Uncordon", rows, {}),
      };
    case "return-to-service":
      return {
        title: label,
        verb: "Return to service",
        plan: (api) => planCalls(api, "Return to service", rows, {}),
      };
    case "cancel-reboot":
      return rebootCancellation(cluster, rows);
  }
}

/** The preview of an action, which goes on to show the cluster. An unknown kind has none. */
export function proposalOfOffer(
  cluster: string,
  offer: Offer,
  members: readonly MachineRow[],
): Proposal | undefined {
  const proposal = findProposal(cluster, offer, members);
  return proposal && {
    ...proposal,
    plan: async (api) => ({ ...await proposal.plan(api), follow: [refOf(Cluster, cluster)] }),
  };
}
