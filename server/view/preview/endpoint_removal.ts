// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the risk of removing the control plane whose address is the endpoint. @module */

import {
  isToLeave,
  readEndpointRemovals,
} from "../../../controllers/safety/risk/endpoint_removal.ts";
import { assessRisks, CLUSTER_ACCEPTANCE } from "../../../controllers/safety/risk_decision.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { describeRisk } from "../../../resources/risk/risk.ts";
import { clustersOf, type PreviewContext, readerOf } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";

function controlPlanesOf(state: StateView, cluster: string): Metadata[] {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  return listResources(state, MachineSetNode, labels).map(({ metadata }) => metadata);
}

/** Expects the choice of a smaller size in the overlay. */
export async function predictEndpointRemovals(context: PreviewContext): Promise<PredictedRisk[]> {
  const { before, after } = context;
  const predicted: PredictedRisk[] = [];
  for (const [cluster, change] of clustersOf(context, MachineSet, MachineSetNode)) {
    const present = controlPlanesOf(before, cluster);
    const removed = present.filter((node) => after.peek(node) === undefined)
      .map((node): Metadata => ({ ...node, phase: "tearingDown" }));
    const nodes = [...removed, ...controlPlanesOf(after, cluster)];
    for (const [id, risk] of await readEndpointRemovals(nodes, readerOf(after))) {
      const isOld = present.some((node) => node.id === id && isToLeave(node));
      if (!isOld) predicted.push({ risk, machines: [id], cluster, change });
    }
  }
  return predicted;
}

/** The risk as an effect of the operation that wipes or replaces one machine; none without it. */
export async function describeEndpointRemoval(
  state: StateView,
  { id, labels }: Metadata,
): Promise<string[]> {
  const [cluster, reader] = [labels[LABEL_CLUSTER] ?? "", readerOf(state)];
  const nodes = controlPlanesOf(state, cluster)
    .map((node) => node.id === id ? { ...node, annotations: { [ANNOTATION_REPLACE]: "" } } : node);
  const risk = (await readEndpointRemovals(nodes, reader)).get(id);
  if (risk === undefined) return [];
  const acceptance = await CLUSTER_ACCEPTANCE.read({ metadata: { id: cluster, labels } }, reader);
  return assessRisks([{ risk, machines: [id] }], acceptance).map((each) => {
    const lead = each.verdict === RiskVerdict.UNACKNOWLEDGED ? "it waits because of" : "it has";
    return `${lead} the risk ${each.code}: ${describeRisk(each)}`;
  });
}
