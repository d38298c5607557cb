// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the wipes that start when a cluster's deletion protection ends. @module */

import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isProtected } from "../../../resources/cluster/deletion_protection.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { waitsForProtection } from "../../../resources/cluster/node_removal.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** The machines whose removal only the protection has held. */
export function predictUnprotectedRemovals(context: PreviewContext): Effect[] {
  const { after } = context;
  const policy = peekResource(after, RiskPolicy, RISK_POLICY_ID);
  return changesToTypes(context, Cluster).flatMap(({ ref }) => {
    const cluster = peekResource(after, Cluster, ref.id)?.metadata;
    if (cluster === undefined || isProtected(cluster, policy)) return [];
    const machines = listResources(after, MachineSetNode, { [LABEL_CLUSTER]: ref.id })
      .flatMap(({ metadata }) => waitsForProtection(metadata) ? metadata.id : []);
    const text = `Drains and wipes ${counted(machines)} that deletion protection has held.`;
    return machines.length === 0 ? [] : { ref, machines, weight: Weight.DATA_LOSS, text };
  });
}
