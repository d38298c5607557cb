// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the risk checks of the controllers on the result of previewed changes. @module */

import {
  assessRisks,
  CLUSTER_ACCEPTANCE,
  type LocatedRisk,
} from "../../../controllers/safety/risk_decision.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterRiskStatus, describeRisk } from "../../../resources/risk/risk.ts";
import { Code } from "../../../lib/rpc/grpc/status.ts";
import { counted, type PreviewContext, readerOf } from "./context.ts";

/** A risk of the previewed state. */
export interface PredictedRisk extends LocatedRisk {
  readonly cluster: string;
  /** The index of the change that causes it. */
  readonly change: number;
}

/**
 * Gives each risk its verdict, and reports the refused ones as problems too. A risk that is pending
 * already stops no further change, so that a fix can always be written.
 */
export async function assessPredictions(
  { before, after, filteredView }: PreviewContext,
  predicted: readonly PredictedRisk[],
) {
  const risks: Risk[] = [];
  const problems = [];
  for (const [cluster, found] of Map.groupBy(predicted, ({ cluster }) => cluster)) {
    const primary = { metadata: { id: cluster, labels: {} } };
    const acceptance = await CLUSTER_ACCEPTANCE.read(primary, readerOf(after));
    const pending = peekResource(before, ClusterRiskStatus, cluster)?.spec.risks ?? [];
    for (const risk of assessRisks(found, acceptance)) {
      const isExisting = pending.some(({ id, count }) => id === risk.id && count >= risk.count);
      const machines = risk.machines
        .filter((id) => filteredView.look(refOf(MachineStatus, id)) !== "hidden");
      risks.push({ ...risk, machines, isExisting });
      if (risk.verdict !== RiskVerdict.REFUSED || isExisting) continue;
      const place = risk.count === 0 ? "" : `${counted({ length: risk.count })} of `;
      problems.push({
        change: found.find((each) => each.risk.reason.code === risk.code)?.change ?? 0,
        code: Code.InvalidArgument,
        text: `Cannot change ${place}cluster "${cluster}": ${describeRisk(risk)} (${risk.code})`,
      });
    }
  }
  return { risks, problems };
}
