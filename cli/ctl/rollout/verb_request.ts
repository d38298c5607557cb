// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a rollout verb to the server, and shows its plan. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Channel } from "../../../lib/rpc/client.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import type { RolloutVerb } from "../../../resources/rollout/verbs.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import {
  applyChanges,
  hasChanges,
  planOperation,
  type ServerOperation,
} from "../plan/change_set.ts";
import { formatEffects } from "../plan/print.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { readSeconds } from "../usage.ts";
import type { MaintenancePause } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { acceptedOf } from "../plan/downtime.ts";

/** The options of all verbs. */
export interface VerbOptions extends ReviewOptions {
  readonly selector?: string;
  readonly all?: boolean;
  readonly reason?: string;
  readonly for?: string;
  readonly except?: readonly string[];
  readonly now?: boolean;
  readonly soak?: string;
  readonly wait?: boolean;
  readonly timeout?: string;
}

/** The last line of a dry run. */
export const DRY_RUN = "Dry run: nothing was changed";

const WORDS: Readonly<Record<RolloutVerb, { question: string; result: string }>> = {
  pause: { question: "Pause?", result: "Paused" },
  resume: { question: "Let these changes start?", result: "Resumed" },
  undo: { question: "Undo this change?", result: "The undo has started" },
  skip: { question: "Skip this machine?", result: "Skipped" },
  approve: { question: "Accept these risks?", result: "Approved" },
};

/** The options `--reason` and `--for`, as a request has them. */
export function pauseOf(
  { reason = "", for: length }: Pick<VerbOptions, "reason" | "for">,
): Pick<MaintenancePause, "reason" | "until"> {
  if (length === undefined) return { reason };
  const lengthMs = Math.round(readSeconds("--for", length, "30m or 48h") * 1000);
  return { reason, until: timestampFromMs(Date.now() + lengthMs) };
}

/** The request of a verb. */
export function operationOfVerb(
  verb: RolloutVerb,
  target: string,
  options: VerbOptions,
): ServerOperation {
  const { selector = "", all = false, now = false } = options;
  const except = (options.except ?? []).flatMap((list) => list.match(/[^\s,]+/g) ?? []);
  const { reason, until } = pauseOf(options);
  const value = { verb, target, selector, all, reason, now, except, until };
  return { case: "rollout", value: { ...value, acceptDowntime: acceptedOf(options) } };
}

/** Prints the effects and warnings of a plan, if it has any. */
export function printEffects(plan: ChangePlan): void {
  const effects = formatEffects(plan);
  if (effects !== "") writeOutput(`${effects}\n`, () => {});
}

/** Runs a verb on clusters, their rollouts, machines or risks. A plain pause never asks. */
export async function runOnServer(
  channel: Channel,
  verb: RolloutVerb,
  target: string,
  options: VerbOptions,
): Promise<void> {
  if (options.soak !== undefined) throw usageError("--soak is only for the undo of fleet/NAME");
  const operation = operationOfVerb(verb, target, options);
  const { question, result } = WORDS[verb];
  if (verb === "pause" && !options.dryRun && !options.except) {
    const plan = await applyChanges(channel, operation);
    // A pause does not wait for a forecast, and has no effect that one would add.
    printEffects({ ...plan, preview: plan.preview && { ...plan.preview, complete: true } });
    return console.log(result);
  }
  let work: ServerOperation | Change[] = operation;
  if (verb === "approve") {
    // A fingerprint covers no acknowledgement, and a risk that appears during the question was not shown.
    const { plan, changes } = await planOperation(channel, operation, options);
    printEffects(plan);
    work = changes;
  }
  const onPlan = (plan: ChangePlan): void => {
    if (!hasChanges(plan)) printEffects(plan);
  };
  const confirmation = {
    question,
    alwaysAsks: verb === "undo" || verb === "approve",
    needsConsent: verb === "undo",
  };
  if (await reviewAndApply(channel, work, confirmation, { ...options, onPlan })) {
    console.log(result);
  }
}
