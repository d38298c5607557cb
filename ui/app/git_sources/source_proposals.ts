// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions on a git source for the preview dialog: sync, confirm, suspend and remove. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { isAccepted } from "../../../resources/git_sources/git_source_status.ts";
import type { Api } from "../../core/connection/api.ts";
import { refusedPlan } from "../../core/preview/operation.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { call, type Step } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { shortType } from "../../core/text/type_name.ts";
import { commandOf, type SourceRequest } from "./source_fields.ts";
import { describeFileError, shortCommit, type Source } from "./source_state.ts";

/** The default of `ctl source sync`. */
const SYNC_TIMEOUT_MS = 300_000;

/** Syncs a source and waits for the result. */
export function syncSource(api: Api, name: string, confirmation = "") {
  return api.client(GitSourceService).sync({ name, confirmation }, { timeoutMs: SYNC_TIMEOUT_MS });
}

/** Plans a source with the server's dry run of its first sync. `store` registers it. */
export async function planSource(api: Api, request: SourceRequest, store: Step): Promise<Plan> {
  const command = commandOf(request);
  const reply = await api.client(GitSourceService)
    .plan({ call: { case: "add", value: request } }, { timeoutMs: SYNC_TIMEOUT_MS })
    .catch(refusedPlan);
  if ("steps" in reply) return { ...reply, command };
  const { code = "", message = "", commit = "", errors = [], destructive = [] } =
    reply.source?.status ?? {};
  const { resources = [], preview } = reply.plan ?? {};
  const actions = preview?.actions ?? [];
  const { allowDestructive } = request.settings;
  const wipes = allowDestructive && actions.some(({ weight }) => weight === Weight.DATA_LOSS);
  return {
    steps: [store],
    // A source is stored even if its sync fails, so these stop nothing.
    notes: [
      ...code ? [`The first sync would stop: ${message}.`] : [],
      ...errors.map(describeFileError),
      ...destructive,
      ...resources.flatMap(({ ref, outcome }) =>
        ref && outcome !== "unchanged" ? `${shortType(ref.type)}/${ref.id} is ${outcome}.` : []
      ),
      ...actions.map(({ text }) => text),
      "The templates, machine classes and access policy in the repository are applied. The source takes over clusters of the same name.",
      allowDestructive
        ? "Commits delete clusters and wipe machines without a confirmation."
        : "A commit that deletes a cluster or wipes a machine waits for a confirmation.",
    ],
    basis: [commit, code, ...wipes ? actions.flatMap(({ machines }) => machines).sort() : []],
    ...wipes && { weight: "dataLoss", name: request.name },
    command,
  };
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
