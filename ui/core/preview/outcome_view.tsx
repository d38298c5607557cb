// SPDX-License-Identifier: AGPL-3.0-or-later

import { Fragment, useContext } from "react";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { Notice } from "../parts/badge.tsx";
import { shown } from "../parts/text.tsx";
import { formatNumber } from "../text/format.ts";
import { Why } from "../why/why.tsx";
import type { Outcome } from "./apply.ts";
import { masked } from "./documents.ts";
import type { PreviewResult } from "./preview_result.ts";
import { MessageList } from "./preview_view.tsx";
import { ProgressContext } from "./propose.ts";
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

/** The cluster that the followed resources belong to, if it is only one. */
function findCluster(refs: readonly (Ref & { labels?: Readonly<Record<string, string>> })[]) {
  const clusters = new Set(
    refs.flatMap(({ type, id, labels }) =>
      type === Cluster.type || type === ClusterMaintenance.type ? id : labels?.[LABEL_CLUSTER] ?? []
    ),
  );
  return clusters.size === 1 ? [...clusters][0] : undefined;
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
  const Progress = useContext(ProgressContext);
  const cluster = findCluster(follow);
  const written = made.flatMap(({ step }) => isWrite(step) ? step.id : []);
  // The write has succeeded, but its effect can still fail.
  const isFollowed = made.length > 0 && Boolean(plan.progress || refs.length > 0);
  const why = refs.length > 0 && <Why refs={refs} mayGo={removes} isBrief />;
  return (
    <>
      <div role={isWhole ? "status" : "alert"}>
        <Notice
          tone={!isWhole ? "attention" : isFollowed ? undefined : "running"}
          title={isWhole
            ? isFollowed ? "Accepted" : "Applied"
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
      {isFollowed && (
        <section className="stack tight" aria-label="Progress">
          <h3>Progress</h3>
          {plan.progress}
          {Progress && cluster ? <Progress id={cluster} otherwise={why} written={written} /> : why}
          <p className="muted">
            The operation continues in the background if you close this dialog.
          </p>
        </section>
      )}
    </>
  );
}
