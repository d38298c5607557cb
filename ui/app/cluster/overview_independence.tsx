// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether a cluster boots without the server, with each reason against it and its fix. @module */

import {
  ClusterIndependence,
  INDEPENDENCE_LABEL,
  verdictOf,
} from "../../../resources/risk/independence.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Card } from "../../core/parts/card.tsx";
import { ReasonCode } from "../../core/parts/help_link.tsx";
import { Code, Text } from "../../core/parts/text.tsx";

/** Renders the verdict. */
export function Independence({ id }: { readonly id: string }) {
  const spec = useExisting(ClusterIndependence, id).value?.spec;
  const dependencies = [...spec?.dependencies ?? [], ...spec?.unverified ?? []];
  return (
    <Card title="Server outage" help="operate/server-outage">
      <p>
        {INDEPENDENCE_LABEL}: <strong>{verdictOf(spec)}</strong>
      </p>
      {dependencies.length > 0 && (
        <ul className="list">
          {dependencies.map(({ code, message, nextStep, commands }) => (
            <li key={message} className="stack tight">
              <Text value={`${message}.`} />
              <small className="muted">
                <Text value={nextStep.replaceAll("`", '"')} /> <ReasonCode code={code} />
              </small>
              {commands.length > 0 && <Code label="Suggested command" text={commands.join("\n")} />}
            </li>
          ))}
        </ul>
      )}
    </Card>
  );
}
