// SPDX-License-Identifier: AGPL-3.0-or-later

/** The table in which the user gives machines their role and install disk. @module */

import { useMemo, useState } from "react";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { parseFilter } from "../../core/fleet/filter.ts";
import { SYSTEM_LABEL_PREFIX } from "../../core/fleet/filter_terms.ts";
import { hardwareOf } from "../../core/fleet/hardware.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { useHost } from "../../core/hooks/host.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Labels, Text } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import { visible } from "../../core/text/safe.ts";
import {
  type DraftProps,
  membersOf,
  titleOfSet,
  withMachine,
  withMembers,
} from "./cluster_draft.ts";
import { describeContent, formatDiskSize } from "../../../resources/machine/disks.ts";

interface RowProps extends DraftProps {
  readonly row: MachineRow;
  /** The index of the machine's set, or -1. */
  readonly at: number;
}

/** More roles do not fit into a row as buttons. */
const MAX_ROLE_BUTTONS = 3;

function RoleChoice({ draft, onChange, row, at }: RowProps) {
  const label = visible(`Role of ${row.name}`);
  const assign = (to: number) => onChange(withMembers(draft, [row.id], to));
  const roles = [
    ...draft.sets.flatMap((set, index) =>
      set.machineClass ? [] : [{ index, text: visible(titleOfSet(set)).replace(/s\b/, "") }]
    ),
    { index: -1, text: "Unused" },
  ];
  if (roles.length > MAX_ROLE_BUTTONS) {
    return (
      <select
        aria-label={label}
        value={at}
        onChange={(event) => assign(+event.currentTarget.value)}
      >
        {roles.map(({ index, text }) => <option key={index} value={index}>{text}</option>)}
      </select>
    );
  }
  return (
    <div role="radiogroup" aria-label={label} className="roles">
      {roles.map(({ index, text }) => (
        <label key={index} className={index < 0 ? "unused" : undefined}>
          <input
            type="radio"
            name={row.id}
            checked={index === at}
            onChange={() =>
              assign(index)}
          />
          {text}
        </label>
      ))}
    </div>
  );
}

function DiskChoice({ draft, onChange, row }: RowProps) {
  const status = useCall((api) => api.find(MachineInstallDiskStatus, row.id), [row.id]).value?.spec;
  const machine = useCall((api) => api.find(MachineStatus, row.id), [row.id]).value?.spec;
  const describe = (path: string): string => {
    const device = machine?.hardware?.blockdevices.find(({ linuxName }) => linuxName === path);
    if (device === undefined) return path;
    const content = device.systemDisk ? "Talos" : describeContent(device.content);
    return `${path}, ${formatDiskSize(device.size)} ${device.model} (${content})`;
  };
  const { disk = "", diskSelector } = draft.machines.find(({ name }) => name === row.id)?.install ??
    {};
  const paths = status?.disks.filter(({ selectable }) => selectable).map(({ devPath }) => devPath);
  return (
    <select
      aria-label={visible(`Install disk of ${row.name}`)}
      value={diskSelector || disk}
      onChange={({ currentTarget: { value } }) =>
        onChange(withMachine(draft, row.id, { install: value ? { disk: value } : undefined }))}
    >
      <option value="">
        {visible(status?.disk ? `${describe(status.disk)} (auto)` : "Automatic")}
      </option>
      {[...new Set([...paths ?? [], diskSelector || disk])].filter(Boolean).map((path) => (
        <option key={path} value={path}>{visible(describe(path))}</option>
      ))}
    </select>
  );
}

function ownLabelsOf({ labels }: MachineRow): Record<string, string> {
  return Object.fromEntries(
    Object.entries(labels).filter(([key]) => !key.startsWith(SYSTEM_LABEL_PREFIX)),
  );
}

function columnsOf(props: DraftProps, members: ReadonlyMap<string, number>): Column<MachineRow>[] {
  const of = (row: MachineRow): RowProps => ({ ...props, row, at: members.get(row.id) ?? -1 });
  const addressOf = (row: MachineRow) => row.addresses.split(" ", 1)[0];
  return [
    { title: "Machine", cell: (row) => row.name, sort: (row) => row.name, width: 130 },
    { title: "Role", cell: (row) => <RoleChoice {...of(row)} />, width: 256, grow: 0 },
    { title: "Address", cell: addressOf, width: 124, grow: 0, isSpare: true },
    {
      title: "Labels",
      cell: (row) => <Labels labels={ownLabelsOf(row)} />,
      width: 90,
      grow: 3,
      isSpare: true,
    },
    {
      title: "Hardware",
      cell: (row) => hardwareOf(row, "cores", "mem", "storage"),
      width: 220,
      grow: 0,
      isSpare: true,
    },
    { title: "Talos", cell: (row) => row.talos, width: 76, grow: 0, isSpare: true },
    {
      title: "Install disk",
      cell: (row) => members.has(row.id) && <DiskChoice {...of(row)} />,
      width: 166,
      grow: 0,
    },
  ];
}

/** Names the chosen machines that another cluster has, or that this server does not know. */
function UnavailableNotice(
  { draft, onChange, fleet }: DraftProps & { fleet: readonly MachineRow[] },
) {
  const members = membersOf(draft);
  const rows = new Map(fleet.filter(({ id }) => members.has(id)).map((row) => [row.id, row]));
  const ids = [...members.keys()].filter((id) => !rows.get(id)?.isAvailable);
  const describe = (id: string): string => {
    const { name = id, cluster } = rows.get(id) ?? {};
    return `${name} (${
      cluster ? `in cluster ${cluster}` : rows.has(id) ? "not available" : "unknown"
    })`;
  };
  return ids.length > 0 && (
    <Notice tone="changing" title={`${count(ids.length, "chosen machine")} not available`}>
      <div className="row">
        <span className="grow">
          <Text value={formatList(ids.map(describe), 5)} />
        </span>
        <Button
          label="Remove with their settings"
          run={() =>
            onChange(withMembers(draft, ids, -1))}
        />
      </div>
    </Notice>
  );
}

function Candidates({ rows, ...props }: DraftProps & { readonly rows: readonly MachineRow[] }) {
  const { draft, onChange } = props;
  const [filter, setFilter] = useState("");
  const { matches, problem } = useMemo(() => parseFilter(filter, rows), [filter, rows]);
  const shown = useMemo(() => rows.filter(matches), [rows, matches]);
  const members = membersOf(draft);
  const workers = draft.sets.findLastIndex((set) => set.kind === "Workers" && !set.machineClass);
  const unused = shown.filter(({ id }) => !members.has(id)).map(({ id }) => id);
  return (
    <>
      <div className="row">
        <FilterField
          label="Filter machines"
          placeholder="Filter by name, address or label=value"
          value={filter}
          onChange={setFilter}
          error={problem}
          takesLists
        />
        {workers >= 0 && unused.length > 0 && (
          <Button
            label={`Use ${count(unused.length, "unused machine")} as workers`}
            run={() => onChange(withMembers(draft, unused, workers))}
          />
        )}
      </div>
      <Table
        label="Machines"
        rows={shown}
        idOf={({ id }) => id}
        columns={columnsOf(props, members)}
      />
    </>
  );
}

/** Lists the available machines, and the chosen machines that are not available. */
export function MachineTable(props: DraftProps) {
  const { navigate } = useHost();
  const { draft } = props;
  const fleet = useFleet();
  const candidates = useMemo(() => {
    const members = membersOf(draft);
    return mapRemote(fleet, (rows) => rows.filter((row) => row.isAvailable || members.has(row.id)));
  }, [fleet, draft.sets]);
  const none = (
    <Empty
      icon="machine"
      title="No available machines"
      action={{ label: "Add machines", run: () => navigate("/add") }}
    >
      Machines appear here when they join. A machine set with a class can also wait for them.
    </Empty>
  );
  return (
    <>
      {fleet.status === "ready" && <UnavailableNotice {...props} fleet={fleet.value ?? []} />}
      <Load of={candidates} what="machines" empty={none}>
        {(rows) => <Candidates {...props} rows={rows} />}
      </Load>
    </>
  );
}
