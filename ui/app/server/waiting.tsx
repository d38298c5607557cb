// SPDX-License-Identifier: AGPL-3.0-or-later

/** The items that controllers have not brought where they should be, the failing ones first. @module */

import { instantMs, type Resource } from "../../../cosi/resource.ts";
import { Controller } from "../../../resources/system/controller.ts";
import { ControllerWait, LABEL_OPEN_WAIT } from "../../../resources/system/controller_wait.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { pathOf, useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { matching } from "../../core/text/matching.ts";
import { figure } from "../../core/text/words.ts";

type Wait = Resource<typeof ControllerWait>;

const MOST = 2_000;

function isFailing({ spec }: Wait): boolean {
  return spec.state === "failing" || spec.state === "stopped";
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
  { title: "Item", grow: 2, cell: (wait) => <Link to={pageOf(wait)}>{wait.spec.itemId}</Link> },
  {
    title: "State",
    grow: 0,
    sort: ({ spec }) => spec.state,
    cell: (wait) => (
      <Badge tone={isFailing(wait) ? "attention" : "changing"}>
        {wait.spec.state + (wait.spec.attempts > 1 ? ` × ${wait.spec.attempts}` : "")}
      </Badge>
    ),
  },
  {
    title: "Reason",
    width: 240,
    grow: 5,
    cell: ({ spec }) => spec.reason,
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

/** The section. */
export function WaitingControllers() {
  const { navigate } = useHost();
  const [filter, setFilter] = useParam("q");
  const controllers = useResources(Controller).value;
  const all = useResources(ControllerWait, { labels: LABEL_OPEN_WAIT, limit: MOST });
  const waits = mapRemote(
    all,
    (rows) => rows.toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a))),
  );
  const busy = new Set(waits.value?.map(({ spec }) => spec.controller)).size;
  const matches = matching(filter);
  const cut = all.value?.length === MOST ? `; only the first ${figure(MOST)} items are read` : "";
  return (
    <Section
      title="Controllers"
      summary={controllers && waits.value &&
        `${busy} of ${controllers.length} wait for something${cut}`}
    >
      <Load
        of={waits}
        what="what controllers wait for"
        needs="Reader"
        empty={
          <Empty title="All controllers are at rest">
            Whatever one waits for or fails at is listed here with its reason.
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
                matches(`${spec.controller} ${spec.itemId} ${spec.state} ${spec.reason}`)
              )}
            />
          </>
        )}
      </Load>
    </Section>
  );
}
