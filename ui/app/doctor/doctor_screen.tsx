// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Doctor page: the findings of the server's audit, each with its fix. @module */

import { useState } from "react";
import { type Diagnosis_Finding, ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path, useParam } from "../../core/hooks/host.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { ReasonCode } from "../../core/parts/help_link.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize, count, formatNumber } from "../../core/text/format.ts";
import { matching } from "../../core/text/matching.ts";
import { Remedies } from "../../core/why/remedies.tsx";

const PAGE_SIZE = 50;

function severityOf({ isSerious }: Diagnosis_Finding): string {
  return isSerious ? "serious" : "warning";
}

function Finding({ finding }: { readonly finding: Diagnosis_Finding }) {
  const { code, isSerious, cluster, message, nextStep, remedies } = finding;
  return (
    <li className="stack tight">
      <strong>
        {cluster
          ? (
            <>
              Cluster <Link to={path`/clusters/${cluster}`}>{cluster}</Link>
            </>
          )
          : "Server"}
        <Text value={`: ${message}`} />
      </strong>
      <div className="row dotted muted">
        <Badge tone={isSerious ? "attention" : "changing"}>{severityOf(finding)}</Badge>
        <ReasonCode code={code} />
      </div>
      {remedies.length > 0
        ? <Remedies remedies={remedies} />
        : <Text value={nextStep.replaceAll("`", '"')} />}
    </li>
  );
}

function Findings({ findings }: { readonly findings: readonly Diagnosis_Finding[] }) {
  const [filter, setFilter] = useParam("q");
  const [most, setMost] = useState(PAGE_SIZE);
  const matches = matching(filter);
  const found = findings.filter((each) =>
    matches([severityOf(each), each.cluster || "server", each.code, each.message].join(" "))
  );
  return (
    <>
      <div className="row">
        <FilterField
          label="Filter findings"
          value={filter}
          onChange={setFilter}
          placeholder="Filter: serious, cluster name, backup"
        />
      </div>
      <Card title="Findings">
        {found.length === 0 ? <p className="muted">No finding matches.</p> : (
          <ul className="list">
            {found.slice(0, most).map((finding, at) => <Finding key={at} finding={finding} />)}
          </ul>
        )}
        {found.length > most && (
          <div className="row">
            <Button
              label={`and ${formatNumber(found.length - most)} more…`}
              kind="quiet"
              run={() => setMost(most + PAGE_SIZE)}
            />
          </div>
        )}
      </Card>
    </>
  );
}

/** Renders the Doctor page. */
export function DoctorScreen() {
  const [round, setRound] = useState(0);
  const diagnosis = useCall(
    (api, signal) => api.client(ViewService).diagnose({}, { signal }),
    [round],
  );
  const all = diagnosis.value?.findings;
  const serious = all?.filter(({ isSerious }) => isSerious).length ?? 0;
  return (
    <Page
      title="Doctor"
      help="operate/troubleshooting#audit-a-server"
      summary={all && `${count(all.length, "finding")}, ${formatNumber(serious)} serious`}
      actions={[{
        label: "Check again",
        icon: "refresh",
        needs: "None",
        run: () => setRound(round + 1),
      }]}
    >
      <Load of={diagnosis} what="the findings">
        {({ findings, skipped }) => (
          <>
            {skipped.length > 0 && (
              <Notice tone="offline" title="Not checked with your role">
                {`${capitalize(skipped.join("; "))}.`}
              </Notice>
            )}
            {findings.length > 0
              ? <Findings findings={findings} />
              : (
                <Empty icon="check" title="No findings">
                  The doctor checks backups, certificates, versions and the next boot of machines.
                </Empty>
              )}
          </>
        )}
      </Load>
    </Page>
  );
}
