// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the risks that hold back a stored change, and acknowledges them. @module */

import { useState } from "react";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { Api } from "../../core/connection/api.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, TextField } from "../../core/parts/form.tsx";
import { ReasonCode } from "../../core/parts/help_link.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { put } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { clusterOperatorRole } from "./cluster_view.ts";

/** The others appear as these are resolved. */
const MAX_SHOWN = 5;

function sentenceOf({ message, advice }: Risk): string {
  return `Risk: ${message}; ${advice}.`;
}

/** An acknowledgement of a risk that has ended would do nothing now, and would cover its return. */
async function findEnd(api: Api, { id, cluster }: Risk): Promise<string[]> {
  const risks = (await api.find(ClusterRiskStatus, cluster))?.spec.risks ?? [];
  return risks.some((each) => each.id === id)
    ? []
    : ["This risk has changed or ended. Close the dialog to see the present risks."];
}

/** Acknowledges a risk, so that its change goes ahead. `isStored` tells that the cluster has it. */
export function acknowledgement(risk: Risk, comment: string, isStored = false): Proposal {
  const { id, cluster, message } = risk;
  const content = { spec: { comment }, labels: { [LABEL_CLUSTER]: cluster } };
  return {
    title: `Acknowledge risk ${id}`,
    verb: "Acknowledge",
    plan: async (api) => ({
      steps: [await put(api, RiskAcknowledgement, id, content)],
      problems: isStored ? await findEnd(api, risk) : [],
      notes: [`The change goes ahead in ${cluster}, although ${message}.`],
      command: ctl("rollout", "approve", id, ...comment ? ["--reason", comment] : []),
      follow: [],
    }),
  };
}

function RiskDialog(
  { risk, isStored, onClose }: { readonly risk: Risk; readonly isStored: boolean; onClose(): void },
) {
  const propose = usePropose();
  const [comment, setComment] = useState("");
  return (
    <Dialog title="Acknowledge a risk" onClose={onClose}>
      <Form
        needs={clusterOperatorRole(risk.cluster)}
        onSubmit={() =>
          propose({ ...acknowledgement(risk, comment.trim(), isStored), onDone: onClose })}
      >
        <Notice tone="attention">{sentenceOf(risk)}</Notice>
        <TextField
          label="Comment"
          value={comment}
          onChange={setComment}
          hint="Why the risk is acceptable, for the audit log."
        />
      </Form>
    </Dialog>
  );
}

/** Renders a notice for each risk that is refused or waits for an acknowledgement. */
export function RiskNotices(
  { risks, areStored = false }: { readonly risks: readonly Risk[]; readonly areStored?: boolean },
) {
  const [chosen, choose] = useState<Risk>();
  const waits = ({ verdict }: Risk) => verdict === RiskVerdict.UNACKNOWLEDGED;
  const refused = risks.filter(({ verdict }) => verdict === RiskVerdict.REFUSED);
  return (
    <>
      {[...risks.filter(waits), ...refused].slice(0, MAX_SHOWN).map((risk) => (
        <Notice
          key={risk.id}
          tone="attention"
          title={`A change of cluster ${risk.cluster} ${
            waits(risk) ? "waits for an acknowledgement" : "is refused"
          }`}
        >
          <div className="stack tight">
            <Text value={sentenceOf(risk)} />
            <div className="row">
              {waits(risk) && (
                <Button
                  label="Acknowledge the risk"
                  needs={clusterOperatorRole(risk.cluster)}
                  run={() => choose(risk)}
                />
              )}
              <div className="row dotted muted">
                <ReasonCode code={risk.code} />
                {risk.count > 0 && <span>{count(risk.count, "machine")}</span>}
              </div>
            </div>
          </div>
        </Notice>
      ))}
      {chosen && (
        <RiskDialog
          risk={chosen}
          isStored={areStored}
          onClose={() => choose(undefined)}
        />
      )}
    </>
  );
}

/** Renders the risks of a cluster's pending changes. */
export function ClusterRisks({ id }: { readonly id: string }) {
  return (
    <RiskNotices risks={useExisting(ClusterRiskStatus, id).value?.spec.risks ?? []} areStored />
  );
}
