// SPDX-License-Identifier: AGPL-3.0-or-later

/** The last changes that users and service accounts made to a cluster. @module */

import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { READS_HISTORY, useCall } from "../../core/hooks/call.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { capitalize } from "../../core/text/format.ts";
import { shortType } from "../../core/text/type_name.ts";

const SHOWN = 5;

/** Renders the list. Each change links to its diff. */
export function RecentChanges(
  { id, members }: { readonly id: string; readonly members: readonly MachineRow[] },
) {
  const { navigate } = useHost();
  const reply = useCall(
    (api, signal) =>
      api.client(HistoryService).listChanges({ cluster: id, limit: SHOWN }, { signal }),
    [id],
    READS_HISTORY,
  );
  const all = path`/changes?cluster=${id}`;
  return (
    <Card title="Recent changes" actions={[{ label: "View all", run: () => navigate(all) }]}>
      <Load
        of={mapRemote(reply, ({ changes }) => changes)}
        what="the recent changes"
        empty={<p className="muted">No changes to this cluster are recorded.</p>}
      >
        {(changes) => (
          <ul className="list overview-list">
            {changes.map((change) => (
              <li key={String(change.number)} className="row">
                <span className="grow">
                  {capitalize(change.verb)}{" "}
                  <Link to={`${all}&change=${change.number}`}>
                    {members.find((row) => row.id === change.id)?.name ?? change.id}
                  </Link>{" "}
                  <span className="muted">
                    <Text value={`in ${shortType(change.type)}`} />
                  </span>
                </span>
                <small className="muted">
                  {change.actor && <Text value={`${nameOf(change.actor)}, `} />}
                  <Time ms={change.timeMs} />
                </small>
              </li>
            ))}
          </ul>
        )}
      </Load>
    </Card>
  );
}
