// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the risks that hold back a stored change, and acknowledges them. @module */

import { useState } from "react";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { TextField } from "../../core/parts/form.tsx";
import { ReasonCode } from "../../core/parts/help_link.tsx";
import { Text } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { clusterOperatorRole } from "./cluster_view.ts";
import { acknowledgement } from "./risk_proposal.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

/** The others appear as these are resolved. */
const MAX_SHOWN = 5;

function sentenceOf({ message, advice }: Risk): string {
  return `Risk: ${message}; ${advice}.`;
}

function RiskDialog(
  { risk, isStored, onClose }: { readonly risk: Risk; readonly isStored: boolean; onClose(): void },
) {
  const [comment, setComment] = useState("");
  return (
    <FormDialog
      title="Acknowledge a risk"
      onClose={onClose}
      needs={clusterOperatorRole(risk.cluster)}
      proposal={() => acknowledgement(risk, comment.trim(), isStored)}
    >
      <Notice tone="attention">{sentenceOf(risk)}</Notice>
      <TextField
        label="Comment"
        value={comment}
        onChange={setComment}
        hint="Why the risk is acceptable, for the audit log."
      />
    </FormDialog>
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
