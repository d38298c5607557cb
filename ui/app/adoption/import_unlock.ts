// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finishes the import of a running cluster. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { isImporting, REMOVED_BY_UNLOCK } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { ANNOTATION_ACCEPT_IMPORT_CHANGES as ACCEPT } from "../../../resources/labels.ts";
import type { Api } from "../../core/connection/api.ts";
import { write } from "../../core/preview/apply.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

/** Throws if the import has ended. */
export async function getImporting(api: Api, id: string): Promise<Resource<typeof Cluster>> {
  const stored = await api.find(Cluster, id);
  if (stored?.metadata.phase === "running" && isImporting(stored.metadata)) return stored;
  throw new CodedError(
    "failedPrecondition",
    `The import of cluster "${id}" has ended: it was unlocked or aborted`,
  );
}

async function annotate(
  api: Api,
  id: string,
  added: readonly string[],
  removed: readonly string[],
) {
  const stored = await getImporting(api, id);
  const annotations = Object.fromEntries([
    ...Object.entries(stored.metadata.annotations).filter(([key]) => !removed.includes(key)),
    ...added.map((key) => [key, ""]),
  ]);
  await write(api, update(Cluster, stored, { annotations }));
}

/** The server refuses an unlock together with other changes, so the consent is a write of its own. */
async function unlock(api: Api, id: string, accepts: boolean): Promise<void> {
  if (accepts) await annotate(api, id, [ACCEPT], []);
  await annotate(api, id, [], REMOVED_BY_UNLOCK).catch(async (error) => {
    // The consent must not apply to a later unlock, whose changes may differ.
    if (accepts) await annotate(api, id, [], [ACCEPT]);
    throw error;
  });
}

/** Finishes an import. The preview is repeated if the changes to the machines differ by then. */
export function importUnlock(id: string): Proposal {
  return {
    title: `Finish the import of ${id}`,
    verb: "Unlock",
    plan: async (api) => {
      await getImporting(api, id);
      const { blockers = ["The server has not checked the cluster yet."], changes = [] } =
        (await api.find(ClusterImportStatus, id))?.spec ?? {};
      const accepts = changes.length > 0;
      const text = accepts ? `Accept the changes, and unlock ${id}` : `Unlock ${id}`;
      return {
        steps: [call(text, (api) => unlock(api, id, accepts))],
        problems: blockers,
        notes: [
          ...changes,
          "The machines get the server's configuration in a normal rollout.",
          "From now on, deleting the cluster or removing a machine resets it.",
        ],
        command: ctl("cluster", "unlock", id, ...accepts ? ["--accept-changes"] : []),
        follow: [refOf(Cluster, id)],
      };
    },
  };
}
