// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether the user accepts the risks of a plan. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { isWriteRisk } from "../../../resources/reasons/risk.ts";
import { clusterOfRisk, unacknowledgedOf } from "../../../resources/risk/risk.ts";
import { usageError } from "../../usage.ts";
import { confirm, type ConfirmOptions, willAsk } from "../confirm.ts";

/** The options `--accept-risk` and `--yes`. */
export interface RiskOptions extends ConfirmOptions {
  readonly acceptRisk?: readonly string[] | undefined;
}

/** Reads risk IDs that commas or spaces separate. */
export function parseRiskIds(words: readonly string[]): string[] {
  const ids = words.flatMap((word) => word.split(/[\s,]+/)).filter((id) => id !== "")
    .map((id) => id.replace(/-[0-9a-f]+$/i, (hash) => hash.toLowerCase()));
  const invalid = ids.length === 0 ? words[0] : ids.find((id) => clusterOfRisk(id) === undefined);
  if (invalid === undefined) return [...new Set(ids)];
  throw usageError(
    `${JSON.stringify(invalid)} is not the ID of a risk, such as "prod-3fa94c1b0e"; ` +
      'a plan or "batuta ctl risk list" shows the IDs',
  );
}

function lineOf({ id, message, advice }: Risk): string {
  return `risk ${id}: ${message}; ${advice}`;
}

/**
 * Asks a person at a terminal to accept risks. `--yes` accepts none.
 *
 * @throws CodedError unless the user agrees.
 */
export async function confirmRisks(risks: readonly Risk[], options: RiskOptions): Promise<void> {
  const effects = risks.map(lineOf);
  if (willAsk(options)) {
    return await confirm(
      { question: "The change has these risks.", effects, name: "accept" },
      options,
    );
  }
  throw refusalFor(risks, "Cannot apply the changes without an acknowledgement");
}

/**
 * Ends a dry run as the real command would end in a script.
 *
 * @throws CodedError if the plan has a risk that `--accept-risk` does not name.
 */
export function checkDryRun(
  { preview }: ChangePlan,
  { acceptRisk = [], force }: RiskOptions & { readonly force?: boolean | undefined },
): void {
  const accepted = parseRiskIds(acceptRisk);
  // With --force, the server stores a change whose machines can wait for the acknowledgement.
  const risks = unacknowledgedOf(preview).filter((risk) =>
    !accepted.includes(risk.id) && (!force || isWriteRisk(risk))
  );
  if (risks.length === 0) return;
  throw refusalFor(risks, "Dry run: the changes would be refused without an acknowledgement");
}

function refusalFor(risks: readonly Risk[], heading: string): CodedError {
  const flag = sh`--accept-risk ${risks.map(({ id }) => id).join(",")}`;
  return new CodedError(
    "failedPrecondition",
    `${heading}:\n${risks.map(lineOf).join("\n")}\n` +
      `nothing was changed; to go ahead anyway, pass ${flag}`,
  );
}

/** Warns of the risks that did not stop an applied plan, for a command that does not print plans. */
export function warnOfRisks({ preview }: ChangePlan): void {
  for (const risk of preview?.risks ?? []) {
    if (risk.verdict === RiskVerdict.ACKNOWLEDGED) continue;
    const holds = risk.verdict === RiskVerdict.WARNING ? "" : "machines still wait because of ";
    console.error(`batuta: warning: ${holds}${lineOf(risk)}`);
  }
}
