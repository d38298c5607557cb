// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns a rollout verb into changes, for the CLI, the web interface and the JSON API alike. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findPauseProblem } from "../../../resources/maintenance/maintenance_rules.ts";
import { ROLLOUT_VERBS, type RolloutVerb } from "../../../resources/rollout/verbs.ts";
import { type Expansion, mergeExpansions } from "./expansion.ts";
import { expandApprove, expandApproveCreation } from "./rollout_approve.ts";
import { expandGlobalPause, expandPause } from "./rollout_pause.ts";
import { expandResume } from "./rollout_resume.ts";
import { expandSkip } from "./rollout_skip.ts";
import { findTargets, refuse, type Target, type VerbContext } from "./rollout_target.ts";
import { expandUndo } from "./rollout_undo.ts";

const VERBS: Readonly<Record<RolloutVerb, (context: VerbContext, target: Target) => Expansion>> = {
  pause: expandPause,
  resume: expandResume,
  undo: expandUndo,
  skip: expandSkip,
  approve: expandApprove,
};

function findProblem({ request, nowMs }: VerbContext): string | undefined {
  const { verb, target, selector, all, until, except, now } = request;
  if ([target, selector, all].filter(Boolean).length > 1) {
    return "give only one of a target, --selector and --all";
  }
  if (all && verb !== "pause" && verb !== "resume") return "only pause and resume have --all";
  if (now && (verb !== "resume" || all)) return "--now is for resuming one rollout";
  if (request.acceptDowntime.length > 0 && (verb !== "resume" || all || now || selector !== "")) {
    return "--accept-downtime is for resuming one rollout, without --now";
  }
  if (verb !== "pause" && (until || except.length > 0)) {
    return "only a pause has an end or exceptions";
  }
  if (except.length > 0 && (all || selector !== "")) {
    return "only the pause of one cluster has exceptions";
  }
  return findPauseProblem(request, nowMs);
}

/** Expands a verb for all of its targets. If one is refused, nothing changes. */
export function expandRolloutVerb(given: VerbContext): Expansion {
  const verb = ROLLOUT_VERBS.find((each) => each === given.request.verb.trim().toLowerCase());
  if (verb === undefined) {
    throw new CodedError(
      "invalidArgument",
      `The "verb" must be one of ${ROLLOUT_VERBS.join(", ")}`,
    );
  }
  const { target, selector, reason } = given.request;
  const request = {
    ...given.request,
    verb,
    target: target.trim(),
    selector: selector.trim(),
    reason: reason.trim(),
  };
  const context = { ...given, request };
  const problem = findProblem(context);
  if (problem !== undefined) throw refuse(context, problem, "invalidArgument");
  if (request.all) return expandGlobalPause(context, verb === "pause");
  const creation = verb === "approve" ? expandApproveCreation(context) : undefined;
  return creation ??
    mergeExpansions(findTargets(context).map((each) => VERBS[verb](context, each)));
}
