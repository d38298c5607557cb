// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for PodDisruptionBudgets that would block the next drain. @module */

import { noneIfNotFound, withFallback } from "../../../adapters/kubernetes/collections.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { describeBlockingBudgets } from "../preview/pod_budgets.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

/** All clusters together have this long to answer, in ms. */
const LOOKUP_MS = 15_000;

const PARALLEL_CLUSTERS = 8;

/** Asks each cluster whose API is ready. The status of any other reports that. */
export async function checkPodBudgets(
  { state, readsAll, listerOf }: DoctorFacts,
): Promise<Finding[]> {
  const [signal, limit] = [AbortSignal.timeout(LOOKUP_MS), limitConcurrency(PARALLEL_CLUSTERS)];
  const check = async (cluster: string): Promise<Finding[]> => {
    try {
      const list = await listerOf(cluster, signal);
      const texts = await describeBlockingBudgets(withFallback(list, noneIfNotFound));
      return texts.map((text) => findingOf(RemovalReason.DrainBlockedByPDB(text), { cluster }));
    } catch (error) {
      if (codeOf(error) === undefined && !signal.aborted) throw error;
      const text = `not checked: PodDisruptionBudgets (${formatError(error)})`;
      return [
        findingOf(DoctorReason.SurveyIncomplete(text), { cluster }),
      ];
    }
  };
  const mayRead = (cluster: string): boolean =>
    readsAll(ClusterDrainStatus) || peekResource(state, ClusterDrainStatus, cluster) !== undefined;
  // A drain of an only node leaves the pods that a budget protects.
  const asked = listResources(state, ClusterStatus).filter(({ metadata, spec }) =>
    spec.kubernetesAPIReady && (spec.machines?.total ?? 0) > 1 && mayRead(metadata.id)
  );
  return (await Promise.all(asked.map(({ metadata }) => limit(() => check(metadata.id))))).flat();
}
