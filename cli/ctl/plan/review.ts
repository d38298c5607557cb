// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps that commands with a small change share: plan, show the effects, ask, and apply. @module */

import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { type Content, draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Change, Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { writeOutput } from "../../output_write.ts";
import {
  checkNotDeclined,
  confirm,
  type Confirmation,
  showBeforeQuestion,
  willAsk,
} from "../confirm.ts";
import type { ConnectOptions } from "../connect.ts";
import { isDisruptive } from "./ask.ts";
import {
  acknowledgementsOf,
  applyChange,
  applyChanges,
  hasChanges,
  type NowOption,
  planChanges,
  planOperation,
  refusalOf,
  type ServerOperation,
} from "./change_set.ts";
import {
  checkCanConsent,
  type ConsentOptions,
  losesData,
  warnOfMissingConsent,
} from "./consent.ts";
import { formatEffects } from "./print.ts";
import { checkDryRun, type RiskOptions } from "./risks.ts";
import { confirmDrains, type DowntimeOptions } from "./downtime.ts";
import { subjectsOf } from "../rollout/subjects.ts";

/** The options `--dry-run`, `--yes` and `--accept-risk`. */
export interface ReviewOptions
  extends ConnectOptions, RiskOptions, ConsentOptions, NowOption, DowntimeOptions {
  readonly dryRun?: boolean;
}

/** A change that fails if the resource exists. */
export function createChange(draft: ResourceDraft): Change {
  return { ...applyChange(draft), operation: Operation.CREATE };
}

/** A change that creates a resource with this content, and fails if the resource exists. */
export function creationOf<T extends ResourceType>(
  type: T,
  id: string,
  content: Content<T>,
): Change {
  return createChange(draftOf(type, newMetadata(type, id), content));
}

/**
 * Shows the effects of the changes, and applies exactly the plan that was shown. Asks first if
 * `alwaysAsks` is set, or if a machine reboots or data is lost. `needsConsent` is for a command whose
 * line does not tell that data is lost.
 *
 * @returns False for a dry run, and if nothing has to change.
 * @throws CodedError if the server refuses the changes or the user cancels.
 */
export async function reviewAndApply(
  channel: Channel,
  work: readonly Change[] | ServerOperation,
  confirmation: Confirmation & { readonly alwaysAsks?: boolean; readonly needsConsent?: boolean },
  options: ReviewOptions & { readonly onPlan?: (plan: ChangePlan) => void },
): Promise<boolean> {
  const plan = "length" in work
    ? await planChanges(channel, [...work, ...acknowledgementsOf(options)], options)
    : (await planOperation(channel, work, options)).plan;
  options.onPlan?.(plan);
  const refusal = refusalOf(plan);
  if (refusal !== undefined) throw refusal;
  if (!hasChanges(plan)) {
    console.log("Nothing to change");
    return false;
  }
  const asks = !options.dryRun && willAsk(options) &&
    (confirmation.alwaysAsks === true || isDisruptive(plan));
  const effects = formatEffects(plan);
  // The user must see the effects next to the question, even if the output is redirected.
  if (effects !== "" && asks) showBeforeQuestion(effects, options);
  else if (effects !== "") writeOutput(`${effects}\n`, () => {});
  if (options.dryRun) {
    if (confirmation.needsConsent) warnOfMissingConsent(plan, options);
    checkDryRun(plan, options);
    console.log("Dry run: nothing was changed");
    return false;
  }
  if (confirmation.needsConsent && losesData(plan)) checkCanConsent(options);
  const { accepted } = subjectsOf(channel);
  if (asks && accepted) {
    accepted.push(
      ...await confirmDrains(confirmation, plan.preview?.workloadsAtStake ?? [], options),
    );
  } else if (asks) await confirm(confirmation, options);
  else checkNotDeclined(options);
  await applyChanges(channel, work, {
    fingerprint: plan.fingerprint,
    yes: options.yes,
    acceptRisk: options.acceptRisk,
  });
  return true;
}
