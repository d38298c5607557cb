// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the wipes that start when a cluster's deletion protection ends, or its hold is approved. @module */

import { findHeldRemovals } from "../../../controllers/safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../../controllers/safety/risk_decision.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isProtected, protectsMachines } from "../../../resources/cluster/deletion_protection.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { awaitsConsent } from "../../../resources/cluster/wipe_consent.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import {
  clusterOfRisk,
  RISK_POLICY_ID,
  RiskAcknowledgement,
  RiskPolicy,
} from "../../../resources/risk/risk.ts";
import { changesToTypes, counted, type Effect, type PreviewContext } from "./context.ts";

/** The machines whose removal only the protection has held. */
export function predictUnprotectedRemovals(context: PreviewContext): Effect[] {
  const { before, after } = context;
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
    const wasProtected = protectsMachines(peekResource(before, Cluster, name)?.metadata, policy);
    const nodes = listResources(after, MachineSetNode, { [LABEL_CLUSTER]: name })
      .map(({ metadata }) => metadata).filter((node) =>
        awaitsConsent(node, wasProtected) &&
        peekResource(after, MachineSet, node.labels[LABEL_MACHINE_SET] ?? "")?.metadata.phase ===
          "running"
      );
    const machines = isProtected(cluster, policy)
      ? findHeldRemovals(nodes).filter(({ risk }) => approved.includes(riskIdOf(name, risk)))
        .flatMap(({ machines }) => machines)
      : nodes.map(({ id }) => id);
    if (machines.length === 0) return [];
    const text = `Drains and wipes ${counted(machines)} that deletion protection has held.`;
    return { ref: refOf(Cluster, name), machines, weight: Weight.DATA_LOSS, text };
  });
}
