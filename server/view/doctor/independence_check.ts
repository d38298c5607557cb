// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for a cluster that does not boot without the server. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { ClusterIndependence } from "../../../resources/risk/independence.ts";
import { changeOf } from "./cluster_checks.ts";
import { type Finding, findingOf } from "./finding.ts";

/** The fixes of these change the Cluster, which a git source or another owner may manage. */
const OF_SETTINGS: readonly string[] = [
  IndependenceReason.WorkersDependOnServer.code,
  IndependenceReason.BootWaitsForTime.code,
  IndependenceReason.KubePrismOff.code,
  IndependenceReason.EndpointIsOneControlPlane.code,
];

/** One warning for each reason of the cluster's verdict. */
export function checkIndependence(state: StateView, cluster: Resource<typeof Cluster>): Finding[] {
  const { id } = cluster.metadata;
  const { dependencies = [] } = peekResource(state, ClusterIndependence, id)?.spec ?? {};
  return dependencies.map(({ code, message, commands }) => {
    const reason = storedReason(code, `it does not boot without the server: ${message}`);
    return OF_SETTINGS.includes(code)
      ? changeOf(cluster, reason, { commands })
      : findingOf(reason, { cluster: id, commands });
  });
}
