// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists hosts with their presence and main facts. @module */

import { useDebounced } from "../../core/hooks/debounced.ts";
import { path, useParam, useShell } from "../../core/hooks/shell.ts";
import { FilterField, Select, TextField } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Code, Link } from "../../core/parts/text.tsx";
import { withQuery } from "../api/client.ts";
import type { Soul } from "../api/replies.ts";
import { PagedTable } from "../parts/fetched.tsx";
import { Status, statusOptions } from "../parts/status.tsx";
import { StatusCounts } from "../parts/status_counts.tsx";
import { Chips, When } from "../parts/values.tsx";
import { describeMemory, describeSystem, presenceOf } from "../parts/facts.ts";

const STATUSES = statusOptions([
  "connected",
  "disconnected",
  "pending",
  "ssh",
  "expired",
  "revoked",
]);

const COLUMNS: readonly Column<Soul>[] = [
  {
    title: "Host",
    width: 200,
    grow: 3,
    cell: ({ sid }) => <Link to={path`/hosts/${sid}`}>{sid}</Link>,
  },
  { title: "Status", width: 100, cell: (host) => <Status value={presenceOf(host)} /> },
  {
    title: "Covens and traits",
    width: 180,
    grow: 3,
    isSpare: true,
    cell: (host) => <Chips {...host} />,
  },
  {
    title: "System",
    width: 150,
    grow: 2,
    isSpare: true,
    cell: (host) => describeSystem(host.typed_facts),
  },
  { title: "Address", isSpare: true, cell: (host) => host.typed_facts?.network?.primary_ip },
  {
    title: "Last seen",
    width: 100,
    isSpare: true,
    cell: (host) => <When time={host.last_seen_at} />,
  },
  { title: "Agent", width: 70, isSpare: true, cell: (host) => host.agent_version },
  {
    title: "CPUs",
    width: 64,
    grow: 0,
    align: "end",
    isSpare: true,
    cell: (host) => host.typed_facts?.cpu?.count,
  },
  {
    title: "Memory",
    width: 88,
    grow: 0,
    align: "end",
    isSpare: true,
    cell: (host) => describeMemory(host.typed_facts),
  },
];

/** Only agents have a presence, so hosts that are reached by SSH count separately. */
function filterOf(presence: string): Record<string, string> {
  if (presence === "ssh") return { transport: presence };
  return { status: presence, transport: presence === "" || presence === "revoked" ? "" : "agent" };
}

export function HostsScreen() {
  const { navigate } = useShell();
  const [[text, setText], [presence, setPresence]] = [useParam("q"), useParam("status")];
  const [covens, setCovens] = useParam("coven");
  const [q, coven] = [useDebounced(text), useDebounced(covens).trim().toLowerCase()];
  return (
    <Page title="Hosts" summary="The machines that this Keeper manages, by agent or SSH" fill>
      <PagedTable<Soul>
        main
        isFiltered={Boolean(text || covens || presence)}
        filters={
          <>
            <StatusCounts
              page="/hosts"
              statuses={["connected", "disconnected", "pending", "ssh"]}
              routeOf={(each) => withQuery("/souls", filterOf(each))}
            />
            <div className="row">
              <FilterField label="Filter by name or note" value={text} onChange={setText} />
              <div className="inline-field">
                <TextField label="Coven" value={covens} onChange={setCovens} />
              </div>
              <Select
                inline
                label="Status"
                options={STATUSES}
                value={presence}
                onChange={setPresence}
              />
            </div>
          </>
        }
        path={withQuery("/souls", { ...filterOf(presence), q, coven, with_facts: true })}
        label="Hosts"
        columns={COLUMNS}
        idOf={({ sid }) => sid}
        onOpen={({ sid }) => navigate(path`/hosts/${sid}`)}
        empty={q || coven || presence ? <Empty title="No host matches the filter" /> : (
          <Empty
            icon="machine"
            title="No hosts yet"
            help="soul-stack/keeper#set-up-a-keeper-and-the-first-host"
          >
            <p>Register a host. The command prints the token with which its agent joins.</p>
            <Code label="Command" text="soulctl souls create web-1.example.org --coven web" />
          </Empty>
        )}
      />
    </Page>
  );
}
