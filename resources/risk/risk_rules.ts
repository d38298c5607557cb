// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates that an acknowledgement names a risk of the cluster in its label. @module */

import { Cluster } from "../cluster/cluster.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { defineRules, onWrite } from "../rules.ts";
import { clusterOfRisk, RiskAcknowledgement } from "./risk.ts";
import { ORPHANED_ACCESS_ID, OrphanedAccess } from "../auth/orphaned_access.ts";

const LABEL = `metadata.labels["${LABEL_CLUSTER}"]`;

/** Rules of a RiskAcknowledgement. */
export const riskAcknowledgementRules = defineRules({
  type: RiskAcknowledgement,
  form: [onWrite(({ metadata: { id, labels } }, refuse) => {
    const cluster = clusterOfRisk(id);
    if (cluster === undefined) {
      refuse("metadata.id", 'must be the ID of a risk from a plan or "batuta ctl risk list"', id);
    } else if (labels[LABEL_CLUSTER] !== cluster) {
      refuse(LABEL, `must be "${cluster}", the cluster of the risk`, labels[LABEL_CLUSTER]);
    }
  })],
  meaning: [onWrite(({ verb, metadata: { labels } }, refuse, { find }) => {
    const cluster = labels[LABEL_CLUSTER] ?? "";
    const phase = find(Cluster, cluster)?.metadata.phase;
    // A client without plans can create the cluster only after the approval.
    const isDeleted = phase === undefined &&
      find(OrphanedAccess, ORPHANED_ACCESS_ID)?.spec.clusters.some(({ name }) => name === cluster);
    if (verb !== "create" || phase === "running" || isDeleted) return;
    refuse(LABEL, "must be the name of a cluster that is not being removed", cluster);
  })],
});
