// SPDX-License-Identifier: AGPL-3.0-or-later

import { Cluster } from "../../resources/cluster/cluster.ts";
import { guardedAnnotations } from "../api/cluster_lock.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Adds the guard to the clusters that were locked before release 0.2.0. */
export const lockGuards: Migration = {
  name: "cluster locks",
  run: (state) =>
    rewrite(state, Cluster, ({ metadata, spec }) => ({
      spec,
      annotations: guardedAnnotations(metadata),
    })),
};
