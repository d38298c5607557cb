// SPDX-License-Identifier: AGPL-3.0-or-later

/** The error of a machine that a change has broken, and the patches to revert. @module */

import type { Incident, Incident_Patch as Patch } from "../../../proto/gen/batuta/view_pb.ts";
import { path } from "../hooks/host.ts";
import { Button } from "../parts/button.tsx";
import { Code, Link, Text } from "../parts/text.tsx";
import { usePropose } from "../preview/propose.ts";

/** Shows the problem's whole `reason` if the server has found no error line. */
export function IncidentCause(
  { incident, reason, hasRemedies }: { incident: Incident; reason: string; hasRemedies: boolean },
) {
  const { error, patches, cluster, autoRevert } = incident;
  return (
    <>
      {error ? <Code label="Error" text={error} /> : !incident.headline.startsWith(reason) && (
        <p>
          <Text value={reason} />
        </p>
      )}
      {patches.filter(({ change }) => !hasRemedies || change === 0n).map((patch) => (
        <Suspect key={patch.id} patch={patch} cluster={cluster} />
      ))}
      {autoRevert && (
        <p>
          <Text value={autoRevert} />
        </p>
      )}
    </>
  );
}

function Suspect({ patch, cluster }: { patch: Patch; cluster: string }) {
  const { id, change, advice, isDeleted } = patch;
  const propose = usePropose();
  const revert = () =>
    propose({
      title: `Undo the change of ${id}`,
      verb: "Undo",
      plan: async (api) => (await import("../preview/operation.ts")).revertPlan(api, change),
    });
  return (
    <div className="row">
      {change > 0n && (
        <Button
          label="Undo"
          kind="primary"
          icon="history"
          needs={{ role: "Operator", cluster }}
          run={revert}
        />
      )}
      <span>
        {isDeleted ? "Deleted patch: " : "Changed patch: "}
        <Link
          to={isDeleted ? path`/changes?q=${id}` : path`/clusters/${cluster}/config?patch=${id}`}
        >
          {id}
        </Link>
      </span>
      {advice && <Text value={advice} />}
    </div>
  );
}
