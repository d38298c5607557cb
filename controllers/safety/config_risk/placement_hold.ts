// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Holds a configuration that would leave a workload no room. That depends on the pending changes of
 * all machines, so the controller of the ClusterRiskStatus runs the check, and each machine reads
 * the result.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { type Found } from "../../../lib/cosi/inputs.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { type Acceptance, assessRisks, findRiskHold, type Risk } from "../risk_decision.ts";
import type { SchedulingChange } from "./scheduling.ts";

type Status = Found<typeof ClusterRiskStatus>;

/** The risk of a change. Its ID does not depend on the message, because workloads come and go. */
export function placementRisk({ key }: Pick<SchedulingChange, "key">, message: string): Risk {
  return {
    reason: RiskReason.WorkloadWithoutRoom(message),
    advice: "limit the patch to fewer machines, add capacity, or adapt the workload first",
    isCertain: false,
    change: key,
  };
}

/** The published risk of a change, with the verdict that it has by now. */
export function findPublishedRisk(
  change: SchedulingChange,
  status: Status,
  acceptance: Acceptance,
): { readonly risk: Risk; readonly isAcknowledged: boolean } | undefined {
  const [own] = assessRisks([{ risk: placementRisk(change, ""), machines: [] }], acceptance);
  const published = status?.spec.risks.find(({ id }) => id === own?.id);
  return published && {
    risk: {
      ...placementRisk(change, published.message),
      isAccepted: published.verdict === RiskVerdict.WARNING,
    },
    isAcknowledged: own?.verdict === RiskVerdict.ACKNOWLEDGED,
  };
}

/** Why a machine must not get this change yet. */
export function findPlacementHold(
  machine: string,
  change: SchedulingChange,
  status: Status,
  acceptance: Acceptance,
): Reason | undefined {
  if (status === undefined) return undefined;
  if (!change.onlyAddsLabels && status.spec.placementChecks[machine] !== change.key) {
    return ClusterReason.WaitingForDependency("the check of the workloads' placement");
  }
  const { risk } = findPublishedRisk(change, status, acceptance) ?? {};
  return risk && findRiskHold([risk], acceptance);
}
