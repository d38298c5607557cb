// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The consent to a loss of data that a command line does not name, because it follows from a file,
 * an edit or an undo. It is needed with and without a terminal.
 *
 * @module
 */

import { CodedError, codeOf, detailOf } from "../../../lib/base/errors.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { confirm, type ConfirmOptions, showBeforeQuestion, willAsk } from "../confirm.ts";
import { listDisruptions } from "./ask.ts";
import { formatEffects } from "./print.ts";

/** The options `--allow-wipe` and `--yes`. */
export interface ConsentOptions extends ConfirmOptions {
  readonly allowWipe?: boolean | undefined;
}

/** How often a command plans again because a controller changed a resource in the meantime. */
const MAX_RETRIES = 3;

/** The codes of a stale version, and of a plan that has changed. */
const RETRIED = ["aborted", "failedPrecondition"];

/** Identifies each loss of a plan, with its machines. */
export function listLosses({ preview }: ChangePlan): string[] {
  return (preview?.actions ?? []).filter(({ weight }) => weight >= Weight.DATA_LOSS)
    .map(({ text, machines }) => `${text} ${machines}`);
}

/** Whether a plan wipes a machine or deletes data. */
export function losesData(plan: ChangePlan): boolean {
  return listLosses(plan).length > 0;
}

function hasConsent({ yes, allowWipe }: ConsentOptions): boolean {
  return yes === true || allowWipe === true;
}

/**
 * Checks that a loss is allowed, or that a person can be asked.
 *
 * @param loss Completes "the changes".
 * @throws CodedError if neither is the case.
 */
export function checkCanConsent(
  options: ConsentOptions,
  loss = "would wipe machines or delete data",
): void {
  if (hasConsent(options) || willAsk(options)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot continue without a confirmation, because the changes ${loss}: ` +
      "run the command in a terminal, or pass --allow-wipe",
  );
}

/** Tells the user of a dry run that a script would stop. */
export function warnOfMissingConsent(plan: ChangePlan, options: ConsentOptions): void {
  if (!losesData(plan) || hasConsent(options)) return;
  console.error(
    "batuta: warning: without a terminal, the changes are refused without --allow-wipe",
  );
}

/** What is put to the user. */
export interface ConsentRequest {
  /** The question for a plan that only reboots machines. */
  readonly question: string;
  /** The disruptions that the user has agreed to during this command. It gains the new ones. */
  readonly approved: Set<string>;
  /** Machines that later changes of the command wipe. */
  readonly wipes?: readonly string[];
  /** Shows the effects also of a plan that loses nothing and needs no question. */
  readonly showsAll?: boolean;
}

/**
 * Shows the effects, and requires consent to a loss of data. A reboot needs it only on a terminal.
 *
 * @throws CodedError without that consent.
 */
export async function obtainConsent(
  plan: ChangePlan,
  { question, approved, wipes = [], showsAll = false }: ConsentRequest,
  options: ConsentOptions,
): Promise<void> {
  const losses = [...listLosses(plan), ...wipes];
  const others = listDisruptions(plan).filter((each) => !losses.includes(each));
  const isNew = (each: string): boolean => !approved.has(each);
  const needsConsent = !hasConsent(options) && losses.some(isNew);
  const asks = needsConsent || others.some(isNew) && willAsk(options);
  const effects = asks || showsAll || losses.some(isNew) ? formatEffects(plan) : "";
  if (effects !== "") showBeforeQuestion(effects, { yes: !asks });
  if (needsConsent) {
    checkCanConsent(options);
    await confirm({ question: "This destroys the data listed above.", name: "wipe" }, options);
  } else if (asks) await confirm({ question }, options);
  for (const each of [...losses, ...others]) approved.add(each);
}

/** Repeats the planning and the write of changes while the server finds the plan outdated. */
export async function whileOutdated<T>(planAndWrite: () => Promise<T>): Promise<T> {
  for (let retries = 0;; retries++) {
    try {
      return await planAndWrite();
    } catch (error) {
      const isOutdated = detailOf(error, "plan") !== undefined &&
        RETRIED.includes(codeOf(error) ?? "");
      if (!isOutdated || retries === MAX_RETRIES) throw error;
    }
  }
}
