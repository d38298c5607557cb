// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Form fields that select the machines of a machine set, manually or as a count from a machine
 * class.
 *
 * @module
 */

import { useState } from "react";
import { LABEL_CORES, LABEL_MEM } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { parseFilter } from "../../core/fleet/filter.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { storageOf } from "../../core/fleet/hardware.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Checkbox, NumberField, Select, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { type SetDraft, sizeOfSet } from "./set_draft.ts";

interface SetFieldsProps {
  readonly draft: SetDraft;
  readonly onChange: (draft: SetDraft) => void;
  /** The stored set. It cannot switch between manual and class-based selection. */
  readonly before?: SetDraft | undefined;
}

/** Inserts a space between number and unit; label values have none. */
export function spaced(size = ""): string {
  return size.replace(/\d(?=[A-Z])/, "$& ");
}

const COLUMNS: readonly Column<MachineRow>[] = [
  { title: "Machine", cell: (row) => row.name, sort: (row) => row.name, width: 140, grow: 2 },
  { title: "State", cell: (row) => <StateBadge row={row} />, width: 110 },
  {
    title: "Cores",
    isSpare: true,
    cell: (row) => row.labels[LABEL_CORES] ?? "",
    width: 70,
    grow: 0,
    align: "end",
  },
  {
    title: "Memory",
    isSpare: true,
    cell: (row) => spaced(row.labels[LABEL_MEM]),
    width: 96,
    grow: 0,
    align: "end",
  },
  {
    title: "Storage",
    isSpare: true,
    cell: storageOf,
    width: 96,
    grow: 0,
    align: "end",
  },
  { title: "Talos", isSpare: true, cell: (row) => row.talos, width: 80, grow: 0 },
];

/** The fields of one set. */
export function SetFields(props: SetFieldsProps) {
  const { draft, onChange, before } = props;
  const classes = (useResources(MachineClass).value ?? []).map(({ metadata }) => metadata.id);
  const sources = [
    ...new Set([before?.machineClass ?? "", ...before?.machineClass === "" ? [] : classes]),
  ];
  const [filter, setFilter] = useState("");
  const { matches, problem } = parseFilter(filter, useFleet().value ?? []);
  return (
    <div className="stack">
      <div className="fields">
        {before === undefined && !draft.isControlPlane && (
          <TextField
            label="Machine set name"
            required
            value={draft.name}
            onChange={(name) => onChange({ ...draft, name })}
          />
        )}
        {sources.some(Boolean) && (
          <Select
            label="Machines"
            value={draft.machineClass}
            onChange={(machineClass) => onChange({ ...draft, machineClass })}
            options={sources.map((value) => ({
              value,
              label: value ? `From class ${value}` : "Selected manually",
            }))}
          />
        )}
        {draft.machineClass !== "" && !draft.takesAll && (
          <NumberField
            label="Size"
            min={Number(draft.isControlPlane)}
            max={10_000}
            value={draft.size}
            onChange={(size) => onChange({ ...draft, size })}
          />
        )}
        {draft.machineClass === "" && (
          <TextField
            label="Filter machines"
            type="search"
            placeholder="name, label=value"
            value={filter}
            onChange={setFilter}
            error={problem}
          />
        )}
      </div>
      {draft.machineClass === ""
        ? <MachinePicker {...props} matches={matches} />
        : (!draft.isControlPlane || draft.takesAll) && (
          <Checkbox
            label="Use all machines of the class, including machines added later"
            value={draft.takesAll}
            onChange={(takesAll) => onChange({ ...draft, takesAll })}
          />
        )}
      {draft.isControlPlane && <EvenQuorumNotice size={sizeOfSet(draft)} />}
    </div>
  );
}

/** Warns about an even number of control planes. */
export function EvenQuorumNotice({ size }: { readonly size: number }) {
  return size > 0 && size % 2 === 0 && (
    <Notice tone="changing">
      With {size} control planes etcd tolerates no more failures than with {size - 1}.
    </Notice>
  );
}

function MachinePicker(
  { draft, onChange, before, matches }: SetFieldsProps & {
    matches(row: MachineRow): boolean;
  },
) {
  const isMember = (row: MachineRow) => before?.machines.has(row.id) === true;
  const candidates = mapRemote(useFleet(), (rows) => [
    ...rows.filter(isMember),
    ...rows.filter((row) => !isMember(row) && (draft.machines.has(row.id) || row.isAvailable)),
  ]);
  const none = (
    <p className="muted">
      No machine is available. <Link to="/add">Add machines</Link>: they appear here when they join.
    </p>
  );
  return (
    <Load of={candidates} what="machines" empty={none}>
      {(all) => {
        const rows = all.filter(matches);
        // Keep the selection of rows that the filter hides: deselecting a member would wipe it.
        const shown = new Set(rows.map(({ id }) => id));
        return (
          <div className="stack tight">
            <Table
              label={`Machines for ${draft.name}`}
              rows={rows}
              idOf={({ id }) => id}
              columns={COLUMNS}
              selected={draft.machines.intersection(shown)}
              onSelect={(picked) =>
                onChange({ ...draft, machines: draft.machines.difference(shown).union(picked) })}
            />
            <small className="muted">
              {draft.machines.size} of {count(all.length, "machine")} selected
            </small>
          </div>
        );
      }}
    </Load>
  );
}
