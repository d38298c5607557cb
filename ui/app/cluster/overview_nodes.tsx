// SPDX-License-Identifier: AGPL-3.0-or-later

/** The nodes of a cluster with their current usage. @module */

import { useMemo } from "react";
import type { Report } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { path, useHost } from "../../core/hooks/host.ts";
import { hasTargets, talosColumn } from "../../core/machines/talos_column.ts";
import { Card } from "../../core/parts/card.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { ShareBar } from "../usage/share_bar.tsx";

function columnsOf(samples: Report["machines"], isUpgrading: boolean): Column<MachineRow>[] {
  const share = (title: string, field: "cpu" | "memory"): Column<MachineRow> => {
    const of = ({ id }: MachineRow) => ({
      used: samples[id]?.[field],
      capacity: samples[id]?.[`${field}Capacity`],
    });
    return {
      title,
      isSpare: true,
      width: 100,
      grow: 2,
      cell: (row) => <ShareBar label={`${title} of ${row.name}`} {...of(row)} />,
      sort: (row) => (of(row).used ?? -1) / (of(row).capacity || 1),
    };
  };
  return [
    { title: "Node", width: 128, grow: 2, cell: (row) => row.name, sort: (row) => row.name },
    {
      title: "State",
      width: 140,
      cell: (row) => <StateBadge row={row} />,
      sort: (row) => row.state,
    },
    share("CPU", "cpu"),
    share("Memory", "memory"),
    {
      title: "Pods",
      isSpare: true,
      width: 64,
      grow: 0,
      align: "end",
      cell: ({ id }) => samples[id]?.pods ?? "–",
      sort: ({ id }) => samples[id]?.pods ?? -1,
    },
    { title: "Role", isSpare: true, width: 112, cell: (row) => row.role, sort: (row) => row.role },
    { title: "Address", isSpare: true, width: 120, cell: (row) => row.addresses.split(" ", 1)[0] },
    talosColumn(isUpgrading),
  ];
}

interface NodesProps {
  readonly id: string;
  readonly members: Remote<readonly MachineRow[]>;
  readonly usage: Report | undefined;
}

/** Renders the table of nodes. A row opens the machine's page. */
export function Nodes({ id, members, usage }: NodesProps) {
  const { navigate } = useHost();
  const isUpgrading = hasTargets(members.value);
  const columns = useMemo(() => columnsOf(usage?.machines ?? {}, isUpgrading), [
    usage,
    isUpgrading,
  ]);
  const manage = {
    label: "Manage machines",
    run: () => navigate(path`/clusters/${id}?tab=machines`),
  };
  const empty = (
    <Empty icon="machine" title="No nodes yet">
      Machines appear here when a machine set of the cluster has them.
    </Empty>
  );
  return (
    <Card title="Nodes" flush actions={[manage]}>
      <Load of={members} what="the nodes" empty={empty}>
        {(rows) => (
          <Table
            label="Nodes"
            rows={rows}
            idOf={(row) => row.id}
            columns={columns}
            onOpen={(row) => navigate(path`/machines/${row.id}`)}
          />
        )}
      </Load>
    </Card>
  );
}
