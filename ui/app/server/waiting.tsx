// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the items that controllers are waiting on, most severe first. @module */

import { parseSeverity, SEVERITIES } from "../../../lib/base/reason.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { ControllerWait, LABEL_OPEN_WAIT } from "../../../resources/system/controller_wait.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { pathOf, useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Card } from "../../core/parts/card.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { ReasonCode } from "../../core/parts/help_link.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { matching } from "../../core/text/matching.ts";
import { formatNumber } from "../../core/text/format.ts";
import { SeverityBadge } from "../../core/why/severity_badge.tsx";
import { ResourceName } from "../../core/machines/resource_name.tsx";

type Wait = Resource<typeof ControllerWait>;

const MOST = 2_000;

function urgencyOf({ spec }: Wait): number {
  return SEVERITIES.indexOf(parseSeverity(spec.severity));
}

function pageOf({ spec }: Wait): string {
  return pathOf({ namespace: "default", type: spec.itemType, id: spec.itemId });
}

const COLUMNS: readonly Column<Wait>[] = [
  {
    title: "Controller",
    width: 220,
    grow: 2,
    cell: ({ spec }) => spec.controller.replace(/Controller$/, ""),
    sort: ({ spec }) => spec.controller,
  },
  {
    title: "Item",
    width: 140,
    grow: 2,
    cell: (wait) => (
      <Link to={pageOf(wait)}>
        <ResourceName id={wait.spec.itemId} />
      </Link>
    ),
  },
  {
    title: "Severity",
    width: 140,
    grow: 0,
    sort: urgencyOf,
    cell: ({ spec }) => <SeverityBadge severity={spec.severity} />,
  },
  {
    title: "Code",
    width: 190,
    grow: 2,
    cell: ({ spec }) => spec.code && <ReasonCode code={spec.code} />,
    sort: ({ spec }) => spec.code,
  },
  {
    title: "Reason",
    width: 180,
    grow: 5,
    cell: ({ spec }) => (spec.attempts > 1 ? `${spec.attempts} attempts: ` : "") + spec.reason,
    sort: ({ spec }) => spec.reason,
  },
  {
    title: "Since",
    width: 100,
    grow: 0,
    cell: ({ spec }) => <Time ms={instantMs(spec.since)} />,
    sort: ({ spec }) => instantMs(spec.since),
  },
];

/** Renders the Controllers section of the Server page. */
export function WaitingControllers() {
  const { navigate } = useHost();
  const [filter, setFilter] = useParam("q");
  const controllers = useResources(Controller).value;
  const all = useResources(ControllerWait, { labels: LABEL_OPEN_WAIT, limit: MOST });
  const waits = mapRemote(
    all,
    (rows) => rows.toSorted((a, b) => urgencyOf(b) - urgencyOf(a)),
  );
  const busy = new Set(waits.value?.map(({ spec }) => spec.controller)).size;
  const matches = matching(filter);
  const cut = all.value?.length === MOST
    ? `; only the first ${formatNumber(MOST)} items are read`
    : "";
  return (
    <Card
      title="Controllers"
      summary={controllers && waits.value &&
        `${busy} of ${controllers.length} are waiting${cut}`}
    >
      <Load
        of={waits}
        what="waiting controllers"
        needs="Reader"
        empty={
          <Empty icon="check" title="All controllers are idle">
            Controllers that are waiting or failing are listed here with their reasons.
          </Empty>
        }
      >
        {(rows) => (
          <>
            <div className="row">
              <FilterField label="Filter waits" value={filter} onChange={setFilter} />
            </div>
            <Table
              main
              label="Waits"
              columns={COLUMNS}
              idOf={({ metadata }) => metadata.id}
              onOpen={(wait) => navigate(`${pageOf(wait)}?why=1`)}
              rows={rows.filter(({ spec }) =>
                matches(
                  `${spec.controller} ${spec.itemId} ${spec.state} ${spec.severity} ${spec.code} ${spec.reason}`,
                )
              )}
            />
          </>
        )}
      </Load>
    </Card>
  );
}
