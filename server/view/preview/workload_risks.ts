// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts which workloads the previewed configurations leave no room, or cut off. @module */

import { readPlacementRisks } from "../../../controllers/safety/risk/placement.ts";
import { appliedOf } from "../../../controllers/safety/config_risk/machine_facts.ts";
import {
  UNCHECKED_FIREWALL,
  UNKNOWN_CNI,
} from "../../../controllers/safety/config_risk/network_rules.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { type Effect, type PreviewContext, readerOf } from "./context.ts";
import type { Difference } from "./differences.ts";
import type { PredictedRisk } from "./risks.ts";
import {
  type PortCheck,
  readPortRisks,
} from "../../../controllers/safety/risk/restricted_ports.ts";

/** The plan waits this long for the pods of a cluster, in ms. */
const LIST_MS = 8_000;

/** Runs after the configurations are generated. */
export async function predictWorkloadRisks(
  { kubernetes, after, nowMs }: PreviewContext,
  differences: readonly Difference[],
): Promise<{ effects: Effect[]; risks: PredictedRisk[] }> {
  const effects: Effect[] = [];
  if (kubernetes === undefined) return { effects, risks: [] };
  // A user who has just corrected a workload must not get an earlier answer.
  const ports = { kubernetes: { ...kubernetes }, clock: { nowMs: () => nowMs } };
  const clusters = new Map(differences.map(({ cluster, change }) => [cluster, change]));
  const found = await Promise.all([...clusters].map(async ([cluster, change]) => {
    const signal = AbortSignal.timeout(LIST_MS);
    const checks = await Promise.all([
      readPlacementRisks(ports, cluster, readerOf(after), signal),
      readPortRisks(ports, cluster, readerOf(after), signal),
    ]);
    const notes = describeFirewall(checks[1], after, cluster);
    effects.push(...notes.map((text) => ({ ref: refOf(Cluster, cluster), text })));
    // If Kubernetes is slow, the controller checks again before any machine is changed.
    return checks.flatMap(({ risks, isUnknown }) =>
      risks.map(({ risk, machines }) => (
        { risk: isUnknown ? { ...risk, isAccepted: true } : risk, machines, cluster, change }
      ))
    );
  }));
  return { effects, risks: found.flat() };
}

/** What a pending firewall does not restrict, and what is unknown about it. */
function describeFirewall({ bypass, cni }: PortCheck, state: StateView, cluster: string): string[] {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const isUnchecked = cni === "" && listResources(state, ClusterMachineConfigStatus, labels)
    .every((status) => appliedOf(status).flannelPort === undefined);
  return [
    ...bypass ? [`${bypass.charAt(0).toUpperCase()}${bypass.slice(1)}.`] : [],
    ...isUnchecked ? [`Not checked: ${UNCHECKED_FIREWALL}, because ${UNKNOWN_CNI}.`] : [],
  ];
}
