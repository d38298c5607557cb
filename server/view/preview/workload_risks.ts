// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts which workloads the previewed configurations leave no room, or cut off. @module */

import { readPlacementRisks } from "../../../controllers/safety/risk/placement.ts";
import { type PreviewContext, readerOf } from "./context.ts";
import type { Difference } from "./differences.ts";
import type { PredictedRisk } from "./risks.ts";
import { readPortRisks } from "../../../controllers/safety/risk/restricted_ports.ts";

/** The plan waits this long for the pods of a cluster, in ms. */
const LIST_MS = 8_000;

/** Runs after the configurations are generated. */
export async function predictWorkloadRisks(
  { kubernetes, after, nowMs }: PreviewContext,
  differences: readonly Difference[],
): Promise<PredictedRisk[]> {
  if (kubernetes === undefined) return [];
  // A user who has just corrected a workload must not get an earlier answer.
  const ports = { kubernetes: { ...kubernetes }, clock: { nowMs: () => nowMs } };
  const clusters = new Map(differences.map(({ cluster, change }) => [cluster, change]));
  const found = await Promise.all([...clusters].map(async ([cluster, change]) => {
    const signal = AbortSignal.timeout(LIST_MS);
    const checks = await Promise.all([
      readPlacementRisks(ports, cluster, readerOf(after), signal),
      readPortRisks(ports, cluster, readerOf(after), signal),
    ]);
    // If Kubernetes is slow, the controller checks again before any machine is changed.
    return checks.flatMap(({ risks, isUnknown }) =>
      risks.map(({ risk, machines }) => (
        { risk: isUnknown ? { ...risk, isAccepted: true } : risk, machines, cluster, change }
      ))
    );
  }));
  return found.flat();
}
