// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cards beside the machines on the Fleet page: clusters and recent changes. @module */

import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { READS_HISTORY, useCall } from "../../core/hooks/call.ts";
import { path } from "../../core/hooks/host.ts";
import { ResourceName } from "../../core/machines/resource_name.tsx";
import { Badge } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { capitalize, formatNumber } from "../../core/text/format.ts";
import { foldBatches } from "../changes/batches.ts";
import { useClusterRows } from "../clusters/cluster_rows.ts";
import "./dashboard.css";

const MAX_CLUSTERS = 6;
const MAX_CHANGES = 5;
/** More than are shown, because the changes of one save share a line. */
const CHANGES_READ = 100;

/** Renders the cards. */
export function FleetAside() {
  return (
    <>
      <Clusters />
      <RecentChanges />
    </>
  );
}

function Clusters() {
  const empty = (
    <Empty title="No clusters" icon="cluster" help="clusters/create">
      One available machine is enough for the first.
    </Empty>
  );
  return (
    <Card title="Clusters" flush summary={<Link className="more" to="/clusters">Show all</Link>}>
      <Load of={useClusterRows()} what="clusters" empty={empty}>
        {(rows) => (
          <ul className="entries">
            {rows.slice(0, MAX_CLUSTERS).map(({ id, health, versions }) => (
              <li key={id}>
                <Link to={path`/clusters/${id}`}>
                  <strong>
                    <Text value={id} />
                  </strong>{" "}
                  <Badge pill tone={health.tone}>{health.word}</Badge>{" "}
                  <small className="muted">
                    <Text
                      value={`Talos ${versions.talos} · Kubernetes ${versions.kubernetes}`}
                    />
                  </small>
                </Link>
              </li>
            ))}
          </ul>
        )}
      </Load>
    </Card>
  );
}

/** Turns `ConfigPatches.omni.sidero.dev` into "config patch". */
function nounOf(type: string): string {
  return type.replace(/((?<=ss|ch)e)?s\..*/, "").replace(/ie$/, "y")
    .replace(/(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase();
}

function RecentChanges() {
  const changes = useCall(
    async (api, signal) => {
      const reply = await api.client(HistoryService).listChanges({ limit: CHANGES_READ }, {
        signal,
      });
      return foldBatches(reply.changes).slice(0, MAX_CHANGES);
    },
    [],
    READS_HISTORY,
  );
  const all = <Link className="more" to="/changes">Show all</Link>;
  return (
    <Card title="Recent changes" flush summary={all}>
      <Load of={changes} what="changes" empty={<p className="muted">No changes yet.</p>}>
        {(rows) => (
          <ul className="entries">
            {rows.map(({ number, actor, verb, type, id, timeMs, folded }) => (
              <li key={String(number)}>
                <Link to={`/changes?change=${number}`}>
                  <span>
                    <Text value={`${capitalize(verb)} ${nounOf(type)} `} />
                    <strong>
                      <ResourceName id={id} />
                    </strong>
                  </span>{" "}
                  <span className="muted">{folded > 0 && `+${formatNumber(folded)}`}</span>{" "}
                  <small className="muted">
                    <Time ms={timeMs} />
                    <Text value={actor && actor !== "anonymous" ? ` · ${nameOf(actor)}` : ""} />
                  </small>
                </Link>
              </li>
            ))}
          </ul>
        )}
      </Load>
    </Card>
  );
}
