// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the site revision that a user chooses for a cluster. @module */

import { Cluster } from "../cluster/cluster.ts";
import { defineRules, onWrite } from "../rules.ts";
import { ClusterSite, NO_REVISION, SiteRevision } from "./site.ts";

/** Rules of a ClusterSite. */
export const clusterSiteRules = defineRules({
  type: ClusterSite,
  form: [],
  meaning: [onWrite(({ verb, metadata: { id }, spec: { revision } }, refuse, { find }) => {
    if (verb === "create" && find(Cluster, id)?.metadata.phase !== "running") {
      refuse("metadata.id", "must be the name of a cluster that is not being removed", id);
    }
    if (revision === NO_REVISION || revision !== "" && find(SiteRevision, revision)) return;
    const rule = `must be "${NO_REVISION}" or a number from "batuta ctl get siterevisions"`;
    refuse("spec.revision", rule, revision);
  })],
});
