// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the machines of a template that another tool has reconfigured. @module */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Action, ActionSchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus, describeRisk } from "../../../resources/risk/risk.ts";
import type { SyncRequest } from "./plan.ts";

/** The warnings of drift that the plan does not list as a risk, because it changes no such machine. */
export async function warnOfDrift(
  { state, templates }: SyncRequest,
  { preview }: ChangePlan,
): Promise<Action[]> {
  const warnings: Action[] = [];
  for (const { cluster } of templates) {
    const status = await findResource(state, ClusterRiskStatus, cluster).catch((error) => {
      if (codeOf(error) !== "permissionDenied") throw error;
    });
    for (const risk of status?.spec.risks ?? []) {
      if (risk.code !== RiskReason.ConfigDrift.code) continue;
      if (preview?.risks.some(({ id }) => id === risk.id)) continue;
      const text = `On ${listedNames(risk.machines)}, ${describeRisk(risk)}.`;
      warnings.push(create(ActionSchema, { ref: refOf(Cluster, cluster), text, isWarning: true }));
    }
  }
  return warnings;
}
