// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions on a git source for the preview dialog: sync, confirm, suspend and remove. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { isAccepted } from "../../../resources/git_sources/git_source_status.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { shortCommit, type Source } from "./source_state.ts";

/** The default of `ctl source sync`. */
const SYNC_TIMEOUT_MS = 300_000;

/** Syncs a source and waits for the result. */
export function syncSource(api: Api, name: string, confirmation = "") {
  return api.client(GitSourceService).sync({ name, confirmation }, { timeoutMs: SYNC_TIMEOUT_MS });
}

/** Confirms exactly the commit and the plan that the page shows. */
export function sourceConfirmation({ name, status }: Source): Proposal {
  const confirm = async (api: Api): Promise<void> => {
    const result = (await syncSource(api, name, status.confirmation)).status;
    if (result && isAccepted(result) || result?.code === "GitWaitingForDeletion") return;
    const cause = result?.confirmation ? "the commit or its plan has changed" : result?.message;
    throw new CodedError("failedPrecondition", `${cause}; review the source's status`);
  };
  return {
    title: `Apply commit ${shortCommit(status.commit)} of ${name}`,
    plan: () => ({
      steps: [call(`Apply ${count(status.pending.length, "change")} from git`, confirm)],
      notes: status.destructive,
      weight: "dataLoss",
      name,
      command: ctl("rollout", "approve", `source/${name}/${status.confirmation}`),
    }),
  };
}

/** Suspends a source, or resumes a suspended one. */
export function sourceSuspension({ name, suspended: resumes, status }: Source): Proposal {
  const verb = resumes ? "Resume" : "Suspend";
  const run = async (api: Api) =>
    void await api.client(GitSourceService).suspend({ name, suspended: !resumes });
  return {
    title: `${verb} git source ${name}`,
    verb,
    plan: () => ({
      steps: [call(`${verb} the syncs of ${name}`, run)],
      notes: resumes
        ? [
          "The latest commit is applied, and changes that were made outside git are undone.",
          ...status.pending,
          ...status.destructive,
        ]
        : ["No commit is applied and no drift is undone. The status still lists the differences."],
      command: ctl("rollout", resumes ? "resume" : "pause", `source/${name}`),
    }),
  };
}

/** Removes a source. */
export function sourceRemoval({ name }: Source): Proposal {
  const run = async (api: Api) => void await api.client(GitSourceService).remove({ name });
  return {
    title: `Remove git source ${name}`,
    verb: "Remove",
    plan: () => ({
      steps: [call(`Remove ${name} and its credentials`, run)],
      notes: ["Its clusters and other resources stay, and are no longer managed from git."],
      command: ctl("source", "delete", name),
    }),
  };
}
