// SPDX-License-Identifier: AGPL-3.0-or-later

import { path } from "../../core/hooks/shell.ts";
import { Card } from "../../core/parts/card.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { withQuery } from "../api/client.ts";
import type { IncarnationWithHosts, Listing, Soul } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { presenceOf } from "../parts/facts.ts";
import { Status } from "../parts/status.tsx";

const COLUMNS: readonly Column<{ sid: string; role: string; presence: string | undefined }>[] = [
  {
    title: "Host",
    cell: ({ sid, role }) => (
      <>
        <Link to={path`/hosts/${sid}`}>{sid}</Link> {role && (
          <span className="muted">
            <Text value={role} />
          </span>
        )}
      </>
    ),
  },
  {
    title: "Status",
    width: 100,
    grow: 0,
    cell: ({ presence }) => presence && <Status value={presence} />,
  },
];

/** Lists the hosts of an incarnation, with the presence of the first 1,000 that the operator may see. */
export function MembersCard(
  { incarnation: { name, hosts, left_out_hosts } }: { incarnation: IncarnationWithHosts },
) {
  const souls = useQuery<Listing<Soul>>(
    withQuery("/souls", { incarnation: name, limit: 1000 }),
    15_000,
  );
  const presences = new Map(souls.value?.items.map((soul) => [soul.sid, presenceOf(soul)]));
  const rows = [
    ...hosts.map((host) => ({ ...host, presence: presences.get(host.sid) })),
    ...left_out_hosts.map((sid) => ({
      sid,
      role: "has the covens, but is left out",
      presence: undefined,
    })),
  ];
  return (
    <Card title="Hosts" summary={count(hosts.length, "host")} flush>
      {rows.length > 0
        ? (
          <Table
            label="Hosts"
            rows={rows}
            columns={souls.status === "forbidden" ? COLUMNS.slice(0, 1) : COLUMNS}
            idOf={({ sid }) => sid}
          />
        )
        : <p className="muted">Runs have no host to change.</p>}
    </Card>
  );
}
