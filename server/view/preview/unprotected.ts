// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the wipes that start when a cluster's deletion protection ends, or its hold is approved. @module */

import { findHeldRemovals } from "../../../controllers/safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../../controllers/safety/risk_decision.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isProtected } from "../../../resources/cluster/deletion_protection.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { waitsForProtection } from "../../../resources/cluster/node_removal.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  clusterOfRisk,
  RISK_POLICY_ID,
  RiskAcknowledgement,
  RiskPolicy,
} from "../../../resources/risk/risk.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** The machines whose removal only the protection has held. */
export function predictUnprotectedRemovals(context: PreviewContext): Effect[] {
  const { after } = context;
  const policy = peekResource(after, RiskPolicy, RISK_POLICY_ID);
  const approved = changesToTypes(context, RiskAcknowledgement)
    .flatMap(({ ref, draft }) => draft ? ref.id : []);
  const names = new Set([
    ...changesToTypes(context, Cluster).map(({ ref }) => ref.id),
    ...approved.flatMap((id) => clusterOfRisk(id) ?? []),
  ]);
  return [...names].flatMap((name) => {
    const cluster = peekResource(after, Cluster, name)?.metadata;
    if (cluster === undefined) return [];
    const nodes = listResources(after, MachineSetNode, { [LABEL_CLUSTER]: name })
      .map(({ metadata }) => metadata).filter(waitsForProtection);
    const machines = isProtected(cluster, policy)
      ? findHeldRemovals(nodes).filter(({ risk }) => approved.includes(riskIdOf(name, risk)))
        .flatMap(({ machines }) => machines)
      : nodes.map(({ id }) => id);
    if (machines.length === 0) return [];
    const text = `Drains and wipes ${counted(machines)} that deletion protection has held.`;
    return { ref: refOf(Cluster, name), machines, weight: Weight.DATA_LOSS, text };
  });
}
