// SPDX-License-Identifier: AGPL-3.0-or-later

/** The action for the preview dialog that acknowledges a risk. @module */

import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { put } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

/** An acknowledgement of a risk that has ended would do nothing now, and would cover its return. */
async function findEnd(api: Api, { id, cluster }: Risk): Promise<string[]> {
  const risks = (await api.find(ClusterRiskStatus, cluster))?.spec.risks ?? [];
  return risks.some((each) => each.id === id)
    ? []
    : ["This risk has changed or ended. Close the dialog to see the present risks."];
}

/** Acknowledges a risk, so that its change goes ahead. `isStored` tells that the cluster has it. */
export function acknowledgement(risk: Risk, comment: string, isStored = false): Proposal {
  const { id, cluster, message } = risk;
  const content = { spec: { comment }, labels: { [LABEL_CLUSTER]: cluster } };
  return {
    title: `Acknowledge risk ${id}`,
    verb: "Acknowledge",
    plan: async (api) => ({
      steps: [await put(api, RiskAcknowledgement, id, content)],
      problems: isStored ? await findEnd(api, risk) : [],
      notes: [`Accepts risk ${id}: ${message}.`],
      command: ctl("rollout", "approve", id, ...comment ? ["--reason", comment] : []),
      follow: [],
    }),
  };
}
