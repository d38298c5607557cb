// SPDX-License-Identifier: AGPL-3.0-or-later

/** Machines whose join requests are refused, with the reason and the actions that resolve it. @module */

import { useState } from "react";
import type { ReasonDefinition } from "../../../lib/base/reason.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { JoinRefusal, StrangerRefusal } from "../../../resources/link/admission.ts";
import { JoinReason } from "../../../resources/reasons/join.ts";
import { useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { matching } from "../../core/text/matching.ts";
import { capitalize, count } from "../../core/text/format.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";
import { readmitAsPlan, readmitPlan, splitPlan } from "./refusal_plans.ts";

type Refusal = Resource<typeof JoinRefusal>;

const FIRST = 5;
const DEFINITIONS: readonly ReasonDefinition[] = Object.values(JoinReason);
const OTHER_HARDWARE = [JoinReason.HardwareMismatch, JoinReason.HardwareChanged];
/** The refusals for which each button is offered. */
const FIXED_BY = {
  token: [JoinReason.JoinTokenInvalid, JoinReason.JoinTokenNoLongerValid],
  readmit: [
    JoinReason.MachineRevoked,
    JoinReason.NodeTokenMismatch,
    JoinReason.NodeTokenLost,
    ...OTHER_HARDWARE,
  ],
  split: [JoinReason.DuplicateUUID, ...OTHER_HARDWARE],
};

function Refused(
  { refusal: { metadata: { id }, spec: { code, severity, reason, remoteAddress, lastSeen } } }: {
    refusal: Refusal;
  },
) {
  const propose = usePropose();
  const { navigate } = useHost();
  const definition = DEFINITIONS.find((each) => each.code === code);
  const isOneOf = (reasons: readonly ReasonDefinition[]) =>
    reasons.some((each) => each === definition);
  const offer = (label: string, plan: typeof splitPlan) => (
    <Button
      label={label}
      needs="Operator"
      run={() => propose({ title: `${label}: ${id}`, plan: (api) => plan(api, id) })}
    />
  );
  return (
    <li className={`notice ${severity === "progress" ? "changing" : "attention"}`}>
      <strong>
        <Text value={definition?.description ?? code} />
      </strong>
      <span className="muted">
        <Text mono value={id} /> from <Text value={remoteAddress} />,{" "}
        <Time ms={instantMs(lastSeen)} />
      </span>
      <Text value={adviceOf(code)} />
      <span className="muted">
        <Text value={capitalize(reason)} />
      </span>
      <div className="row">
        {isOneOf(FIXED_BY.token) && (
          <Button
            label="Show tokens"
            run={() => navigate("/add?tab=tokens")}
          />
        )}
        {isOneOf(FIXED_BY.readmit) && offer("Readmit", readmitPlan)}
        {definition === JoinReason.MachineReturned && offer("Confirm new UUID", readmitAsPlan)}
        {isOneOf(FIXED_BY.split) && offer("Assign a new UUID", splitPlan)}
      </div>
    </li>
  );
}

function UnknownTokenRefusals() {
  const all = useResources(StrangerRefusal).value ?? [];
  if (all.length === 0) return null;
  return (
    <div className="notice changing">
      <strong>
        {`${count(all.length, "address", "addresses")} failed the token check or the TLS handshake`}
      </strong>
      {all.map(({ spec: { remoteAddress, reason, lastSeen } }) => (
        <span key={remoteAddress} className="muted">
          <Text value={`${remoteAddress}: ${reason}`} />, <Time ms={instantMs(lastSeen)} />
        </span>
      ))}
      <span>
        If one of these refused machines is yours, boot it with an image or kernel arguments from
        this page. The last 20 addresses are listed for an hour.
      </span>
    </div>
  );
}

/** Renders the list of refused machines. */
export function RefusedMachines() {
  const refusals = useResources(JoinRefusal);
  const [filter, setFilter] = useParam("q");
  const [most, setMost] = useState(FIRST);
  const matches = matching(filter);
  const all = refusals.value ?? [];
  const found = all.filter(({ metadata, spec }) =>
    matches(`${metadata.id} ${spec.remoteAddress} ${spec.code} ${spec.reason}`)
  );
  return (
    <Card
      title="Refused"
      help="machines/boot-media#admission"
      summary={all.length > 0 && count(all.length, "machine")}
    >
      <Load
        of={refusals}
        what="refused machines"
        needs="Reader"
        empty={<p className="muted">No machine with a known join token is being refused.</p>}
      >
        {() => (
          <>
            {(all.length > FIRST || filter) && (
              <div className="row">
                <FilterField
                  label="Filter by UUID, address or reason"
                  value={filter}
                  onChange={setFilter}
                />
              </div>
            )}
            <ul className="stack tight">
              {found.slice(0, most).map((refusal) => (
                <Refused key={refusal.metadata.id} refusal={refusal} />
              ))}
            </ul>
            {found.length > most && (
              <div>
                <Button label="Show more" run={() => setMost(most + 50)} />
              </div>
            )}
          </>
        )}
      </Load>
      <UnknownTokenRefusals />
    </Card>
  );
}
