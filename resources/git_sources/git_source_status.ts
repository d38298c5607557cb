// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of git sources. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  type GitSourceStatusSpec,
  GitSourceStatusSpecSchema,
} from "../../proto/gen/batuta/git_source_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";
import { GitSourceReason } from "../reasons/git_sources.ts";

/** The result of a git source's last sync, and what it manages; the ID is the source's name. */
export const GitSourceStatus = defineResource({
  type: "GitSourceStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: GitSourceStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Applied Commit", jsonPath: "{.appliedcommit}" },
      { name: "Code", jsonPath: "{.code}" },
    ],
  },
});

/** Whether the last sync has written everything. A staged upgrade may still be running. */
export function isAccepted({ code }: { readonly code: string }): boolean {
  return code === "" || code === GitSourceReason.GitUpgradeInProgress.code;
}

/** The staged upgrade to which a source has delegated the versions of a cluster, if any. */
export function delegateOf(
  status: GitSourceStatusSpec | undefined,
  cluster: string,
): string | undefined {
  return status?.stagedClusters.includes(cluster) ? status.stagedUpgrade : undefined;
}
