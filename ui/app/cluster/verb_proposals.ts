// SPDX-License-Identifier: AGPL-3.0-or-later

/** Previews the verbs of `batuta ctl rollout`. The server decides their effects. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { commandOfVerb, type VerbRequest } from "../../../resources/rollout/verbs.ts";
import type { Api } from "../../core/connection/api.ts";
import { joinPlans, operationPlan } from "../../core/preview/operation.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { parseDurationField } from "./duration_field.ts";

/** A verb, and how long a pause lasts. */
type Request = VerbRequest & { readonly length?: string };

/** Runs one verb on several targets. The label of the confirm button defaults to "Apply". */
export function verbProposal(
  title: string,
  requests: readonly Request[],
  label?: string,
): Proposal {
  // A plan is built again before it is applied, and must then have the same end.
  const startMs = Date.now();
  const planOf = async (api: Api, { length, ...request }: Request): Promise<Plan> => {
    const until = length ? timestampFromMs(startMs + parseDurationField(length).ms) : undefined;
    const plan = await operationPlan(api, title, { case: "rollout", value: { ...request, until } });
    return { ...plan, command: commandOfVerb(request) + (length ? sh` --for ${length}` : "") };
  };
  return {
    title,
    verb: label,
    isPause: requests.every(({ verb }) => verb === "pause"),
    async plan(api) {
      const plans = await Array.fromAsync(requests, (request) => planOf(api, request));
      const [first, second] = plans;
      return first && !second ? first : joinPlans(plans);
    },
  };
}

/** Some clusters, or the global pause. */
export type PauseScope = readonly string[] | "all";

/** Pauses or resumes clusters. */
export function pauseProposal(
  verb: "pause" | "resume",
  scope: PauseScope,
  details: Pick<Request, "reason" | "length"> = {},
): Proposal {
  const word = verb === "pause" ? "Pause" : "Resume";
  if (scope !== "all") {
    return verbProposal(
      `${word} ${listedNames(scope)}`,
      scope.map((target) => ({ verb, target, ...details })),
    );
  }
  const proposal = verbProposal(`${word} all clusters`, [{ verb, all: true, ...details }]);
  return { ...proposal, plan: async (api) => ({ ...await proposal.plan(api), follow: [] }) };
}
