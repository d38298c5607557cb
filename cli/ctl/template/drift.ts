// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the machines of a template that another tool has reconfigured. @module */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Action, ActionSchema } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus, describeRisk } from "../../../resources/risk/risk.ts";
import type { SyncRequest } from "./plan.ts";

/** The risks of drift in the clusters of the templates. */
export async function readDrifts({ state, templates }: SyncRequest): Promise<Risk[]> {
  const statuses = await Promise.all(
    templates.map(({ cluster }) =>
      findResource(state, ClusterRiskStatus, cluster).catch((error) => {
        if (codeOf(error) !== "permissionDenied") throw error;
      })
    ),
  );
  return statuses.flatMap((status) => status?.spec.risks ?? [])
    .filter(({ code }) => code === RiskReason.ConfigDrift.code);
}

/** The warnings of drift that the plan does not list as a risk, because it changes no such machine. */
export function warnOfDrift(drifts: readonly Risk[], { preview }: ChangePlan): Action[] {
  return drifts.filter((risk) => !preview?.risks.some(({ id }) => id === risk.id)).map((risk) => {
    const text = `On ${listedNames(risk.machines)}, ${describeRisk(risk)}.`;
    return create(ActionSchema, { ref: refOf(Cluster, risk.cluster), text, isWarning: true });
  });
}
