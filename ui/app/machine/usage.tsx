// SPDX-License-Identifier: AGPL-3.0-or-later

/** The live charts and the filesystems of a machine. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import type { Filesystem, Report } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { Card } from "../../core/parts/card.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { CPU, DISK_IO, MEMORY, NETWORK, PODS } from "../usage/metrics.ts";
import { ShareBar } from "../usage/share_bar.tsx";
import { UsageCharts } from "../usage/usage_charts.tsx";

const ROWS = [[CPU, MEMORY, PODS], [NETWORK, DISK_IO]];

const COLUMNS: readonly Column<Filesystem>[] = [
  { title: "Mounted on", cell: ({ mountedOn }) => <Text mono value={mountedOn} /> },
  {
    title: "Usage",
    grow: 2,
    cell: ({ mountedOn, used, size }) => <ShareBar label={mountedOn} used={used} capacity={size} />,
  },
  {
    title: "Used",
    isSpare: true,
    width: 170,
    cell: ({ used, size }) => `${formatSize(used)} of ${formatSize(size)}`,
  },
  { title: "Device", isSpare: true, cell: ({ device }) => <Text mono value={device} /> },
];

/** Renders the charts of a cluster member. */
export function MachineUsage({ of }: { of: Remote<Report> }) {
  return <UsageCharts of={of} rows={ROWS} note={of.value?.error} isMachine />;
}

/** Renders the filesystems, if the machine has reported any. */
export function MachineFilesystems({ filesystems }: { filesystems: readonly Filesystem[] }) {
  if (filesystems.length === 0) return null;
  return (
    <Card title="Filesystems" flush>
      <Table
        label="Filesystems"
        rows={filesystems}
        idOf={({ device }) => device}
        columns={COLUMNS}
      />
    </Card>
  );
}
