// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Machines tab of a cluster: its machine sets and their machines. @module */

import { useState } from "react";
import { wordsOf } from "../../../lib/base/words.ts";
import type { LiveView, Resource } from "../../../lib/cosi/resource.ts";
import { MachineSetPhase } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { both } from "../../core/connection/remote.ts";
import { type MachineRow, reasonOf } from "../../core/fleet/row.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { useMachineActions } from "../../core/machines/actions.tsx";
import { type Action, Button, Menu } from "../../core/parts/button.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { type Column, LongText, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { talosColumn } from "../../core/machines/talos_column.ts";
import { usePropose } from "../../core/preview/propose.ts";
import { removal } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { clusterOperatorRole, useClusterView, useMembers } from "./cluster_view.ts";
import { formatHealthyCount } from "./health.ts";
import { draftOfSet } from "./set_draft.ts";
import { StrategyDialog } from "./strategy_dialog.tsx";

const TYPES = { named: [], labelled: [MachineSet, MachineSetStatus, MachineSetNode] };

const COLUMNS: readonly Column<MachineRow>[] = [
  { title: "Machine", cell: (row) => row.name, sort: (row) => row.name, width: 150 },
  {
    title: "State",
    cell: (row) => <StateBadge row={row} />,
    sort: (row) => row.state,
    width: 140,
    grow: 0,
  },
  { title: "Address", isSpare: true, cell: (row) => row.addresses.split(" ", 1)[0], width: 130 },
  talosColumn(true),
  {
    title: "Reason",
    isSpare: true,
    cell: (row) => <LongText value={reasonOf(row) || (row.isLocked ? "locked" : "")} />,
    width: 200,
    grow: 3,
  },
];

/** Renders the Machines tab. */
export function SetsTab({ id }: { readonly id: string }) {
  const remote = both(useClusterView(id, TYPES), useMembers(id));
  const [, scale] = useParam("scale");
  const add: Action = {
    label: "Add a machine set",
    needs: clusterOperatorRole(id),
    run: () => scale("new"),
  };
  return (
    <Load of={remote} what="machine sets">
      {([view, members]) => {
        const rank = ({ metadata }: Resource<typeof MachineSet>) =>
          Number(!(LABEL_CONTROL_PLANE_ROLE in metadata.labels));
        const sets = [...view(MachineSet).values()].sort((a, b) => rank(a) - rank(b));
        if (sets.length === 0) {
          return (
            <Empty title="No machines" action={add}>
              Add a control plane machine set first.
            </Empty>
          );
        }
        return (
          <div className="stack">
            {sets.map((set) => (
              <SetSection
                key={set.metadata.id}
                set={set}
                view={view}
                rows={members.filter((row) => row.set === set.metadata.id)}
              />
            ))}
            <div className="row">
              <Button {...add} />
            </div>
          </div>
        );
      }}
    </Load>
  );
}

interface SetProps {
  readonly set: Resource<typeof MachineSet>;
  readonly view: LiveView;
  readonly rows: readonly MachineRow[];
}

function SetSection({ set, view, rows }: SetProps) {
  const { id, labels, phase } = set.metadata;
  const { navigate } = useHost();
  const propose = usePropose();
  const [, scale] = useParam("scale");
  const [edited, editStrategy] = useParam("strategy");
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const chosen = rows.filter((row) => selected.has(row.id));
  const onMachines = useMachineActions(chosen);
  const status = view(MachineSetStatus).get(id)?.spec;
  const draft = draftOfSet(set, view(MachineSetNode).values());
  const absent = [...draft.machines.difference(new Set(rows.map((row) => row.id)))];
  const named = useNamesIn([status?.error ?? "", ...absent.slice(0, 5)]);
  const terms = {
    needs: clusterOperatorRole(labels[LABEL_CLUSTER] ?? ""),
    disabled: phase !== "running" && "The set is being removed",
  };
  const remove = () =>
    propose({
      title: `Delete set ${id}`,
      verb: "Delete",
      plan: async (api) => ({
        steps: [removal(MachineSet, await api.find(MachineSet, id) ?? set)],
        name: id,
      }),
    });
  const summary = [
    `${formatHealthyCount(status?.machines)} healthy`,
    draft.machineClass
      ? `${draft.takesAll ? "all " : ""}of class ${draft.machineClass}`
      : "selected manually",
    status && status.phase !== MachineSetPhase.Running && wordsOf(MachineSetPhase[status.phase]),
  ];
  return (
    <Section
      title={id}
      summary={summary.filter(Boolean).join(" · ")}
      actions={[
        { label: "Scale", ...terms, run: () => scale(id) },
        ...draft.isControlPlane ? [] : [
          { label: "Update strategy", ...terms, run: () => editStrategy(id) },
          { label: "Delete set", ...terms, run: remove },
        ],
      ]}
    >
      {status?.error && (
        <p className="muted">
          <Text value={named(status.error)} />
        </p>
      )}
      {rows.length > 0 && (
        <Table
          label={`Machines of ${id}`}
          rows={rows}
          idOf={(row) => row.id}
          columns={COLUMNS}
          selected={selected}
          onSelect={setSelected}
          onOpen={(row) => navigate(path`/machines/${row.id}`)}
        />
      )}
      {absent.length > 0 && (
        <p className="muted">
          {count(absent.length, "machine")} not in the cluster yet:{" "}
          <Text value={named(absent.slice(0, 5).join(", "))} />
        </p>
      )}
      {chosen.length > 0 && (
        <div className="row">
          <Menu
            label={`${count(chosen.length, "machine")} selected`}
            actions={onMachines.actions}
          />
        </div>
      )}
      {onMachines.dialog}
      {edited === id && <StrategyDialog set={set} onClose={() => editStrategy("")} />}
    </Section>
  );
}
