// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the network interfaces of a machine, with their addresses and traffic. @module */

import type { Interface } from "../../../proto/gen/batuta/usage_pb.ts";
import type { MachineStatusSpec_NetworkStatus_NetworkLinkStatus as Nic } from "../../../proto/gen/omni/specs_pb.ts";
import { TalosAddressStatus } from "../../../resources/talos_cache/network.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { formatNumber } from "../../core/text/format.ts";
import { perSecond } from "../usage/metrics.ts";
import { type MachineProps, ownId, useCopies } from "./machine_hooks.ts";

interface Row {
  readonly name: string;
  readonly addresses: string;
  /** Only physical interfaces have this. */
  readonly nic: Nic | undefined;
  readonly traffic: Interface | undefined;
}

/** Loopback and link-local addresses. */
const LOCAL = /^(127\.|169\.254\.|::1\/|fe80:)/;

function rateColumn(title: string, way: "received" | "sent"): Column<Row> {
  const cell = ({ traffic }: Row) => traffic?.[way] !== undefined && perSecond(traffic[way]);
  return { title, cell, isSpare: true, width: 104, grow: 0, align: "end" };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: "Name", width: 96, cell: ({ name }) => name },
  {
    title: "Link",
    width: 80,
    grow: 0,
    cell: ({ nic }) =>
      nic
        ? <Badge tone={nic.linkUp ? "running" : "offline"}>{nic.linkUp ? "up" : "down"}</Badge>
        : <span className="muted">virtual</span>,
  },
  {
    title: "Addresses",
    width: 160,
    grow: 4,
    cell: ({ addresses }) => <Text mono value={addresses} />,
  },
  rateColumn("Received", "received"),
  rateColumn("Sent", "sent"),
  {
    title: "Errors",
    isSpare: true,
    width: 70,
    grow: 0,
    align: "end",
    cell: ({ traffic }) => traffic && formatNumber(traffic.errors),
  },
  {
    title: "MAC address",
    isSpare: true,
    width: 160,
    cell: ({ nic }) => nic && <Text mono value={nic.hardwareAddress} />,
  },
  {
    title: "Speed",
    isSpare: true,
    // The kernel reports -1 for an unknown speed.
    cell: ({ nic: { speedMbps = 0 } = {} }) =>
      speedMbps > 0 && speedMbps < 2 ** 31 ? `${formatNumber(speedMbps)} Mbit/s` : "",
  },
  { title: "Model", isSpare: true, grow: 2, cell: ({ nic }) => nic?.description },
];

/** Shows the physical interfaces, and the bonds, VLANs and others that have an address. */
export function MachineInterfaces(
  { machine: { metadata, spec }, traffic }: MachineProps & { traffic: readonly Interface[] },
) {
  // The ID of an address is `INTERFACE/ADDRESS/LENGTH`.
  const addresses = (useCopies(TalosAddressStatus, metadata.id).value ?? []).map((each) => ({
    name: each.spec.linkName,
    address: ownId(each).slice(each.spec.linkName.length + 1),
  })).filter(({ address }) => !LOCAL.test(address));
  const byName = Map.groupBy(addresses, ({ name }) => name);
  const nics = new Map(spec.network?.networkLinks.map((nic) => [nic.linuxName, nic]));
  const rows = [...new Set([...nics.keys(), ...byName.keys()])].map((name) => ({
    name,
    addresses: byName.get(name)?.map(({ address }) => address).join(", ") ?? "",
    nic: nics.get(name),
    traffic: traffic.find((each) => each.name === name),
  }));
  if (rows.length === 0) return null;
  return (
    <Card title="Network interfaces" flush>
      <Table label="Network interfaces" rows={rows} idOf={({ name }) => name} columns={COLUMNS} />
    </Card>
  );
}
