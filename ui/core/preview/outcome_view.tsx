// SPDX-License-Identifier: AGPL-3.0-or-later

import { Fragment } from "react";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { Notice } from "../parts/badge.tsx";
import { shown } from "../parts/text.tsx";
import { formatNumber } from "../text/format.ts";
import { Why } from "../why/why.tsx";
import type { Outcome } from "./apply.ts";
import { masked } from "./documents.ts";
import type { PreviewResult } from "./preview_result.ts";
import { MessageList } from "./preview_view.tsx";
import { isWrite, titleOf } from "./steps.ts";

const HEADINGS = [
  ["refused", "Refused"],
  ["unknown", "No response: check the result before retrying"],
  ["untried", "Not attempted"],
  ["made", "Applied (not rolled back)"],
] as const;

function lineOf({ step, error }: Outcome): string {
  return titleOf(step) + (error ? `: ${formatError(error)} (${codeOf(error) ?? "unknown"})` : "");
}

/** Shows which steps were applied, and the progress of the affected resources. */
export function OutcomeView(
  { forecast: { plan, actions }, outcomes }: {
    forecast: PreviewResult;
    outcomes: readonly Outcome[];
  },
) {
  const groups = Object.groupBy(outcomes, ({ status }) => status);
  const { made = [] } = groups;
  const isWhole = made.length === outcomes.length;
  const removes = made.some(({ step }) => isWrite(step) && !step.after);
  const follow = plan.follow ?? [
    ...actions.flatMap(({ ref }) => ref ?? []),
    ...made.flatMap(({ step }) => isWrite(step) && step.after ? [step.after.metadata] : []),
  ];
  const refs = [...new Map(follow.map((ref) => [`${ref.type}/${ref.id}`, ref])).values()];
  return (
    <>
      <div role={isWhole ? "status" : "alert"}>
        <Notice
          tone={isWhole ? "running" : "attention"}
          title={isWhole
            ? "Applied"
            : `${formatNumber(made.length)} of ${formatNumber(outcomes.length)} applied`}
        >
          {plan.skipped?.length
            ? `${formatNumber(plan.skipped.length)} skipped, as shown in the preview.`
            : undefined}
        </Notice>
      </div>
      {!isWhole && HEADINGS.map(([status, title]) =>
        groups[status] && (
          <section key={status} className="stack tight" aria-label={title}>
            <h3>{title}</h3>
            <MessageList of={groups[status].map((one) => masked(plan, lineOf(one)))} />
          </section>
        )
      )}
      {made.map(({ result }, at) => result && <Fragment key={at}>{shown(result)}</Fragment>)}
      {made.length > 0 && (plan.progress || refs.length > 0) && (
        <section className="stack tight" aria-label="Progress">
          <h3>Progress</h3>
          {plan.progress}
          {refs.length > 0 && <Why refs={refs} mayGo={removes} isBrief />}
          <p className="muted">
            The operation continues in the background if you close this dialog.
          </p>
        </section>
      )}
    </>
  );
}
