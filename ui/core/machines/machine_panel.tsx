// SPDX-License-Identifier: AGPL-3.0-or-later

import { mapRemote } from "../connection/remote.ts";
import { SYSTEM_LABEL_PREFIX } from "../fleet/filter_terms.ts";
import { hardwareOf } from "../fleet/hardware.ts";
import { machineRef, type MachineRow, talosOf } from "../fleet/row.ts";
import { StateBadge } from "../fleet/state_badge.tsx";
import { useFleet } from "../hooks/fleet.ts";
import { path } from "../hooks/host.ts";
import { useLastKnown } from "../hooks/resources.ts";
import { Menu } from "../parts/button.tsx";
import { Empty, Load } from "../parts/load.tsx";
import { Facts, Panel } from "../parts/page.tsx";
import { Labels, Link, Text, Time } from "../parts/text.tsx";
import { Why } from "../why/why.tsx";
import { useMachineActions } from "./actions.tsx";

/** A side panel with the details of one machine. */
export function MachinePanel({ id, onClose }: { id: string; onClose(): void }) {
  const machine = useLastKnown(
    mapRemote(useFleet(), (rows) => rows.find((row) => row.id === id)),
    id,
  );
  const isThere = machine.status !== "gone";
  const { actions, dialog } = useMachineActions(machine.value && isThere ? [machine.value] : []);
  return (
    <Panel title={machine.value?.name ?? id} onClose={onClose}>
      <Load
        of={machine}
        what="the machine"
        empty={
          <Empty title="No such machine">
            The machine was removed, or you do not have access to it.
          </Empty>
        }
      >
        {(row) => (
          <>
            <div className="row">
              <Link className="button primary" to={path`/machines/${id}`}>Open</Link>
              <Link className="button" to={path`/machines/${id}?tab=logs`}>Logs</Link>
              <Menu label="Actions" actions={actions} />
            </div>
            <MachineFacts row={row} />
            {isThere && row.state !== "running" && row.state !== "free" && (
              <div>
                <h3>Why?</h3>
                <Why refs={[machineRef(row)]} />
              </div>
            )}
          </>
        )}
      </Load>
      {dialog}
    </Panel>
  );
}

function MachineFacts({ row }: { row: MachineRow }) {
  const given = Object.entries(row.labels).filter(([name]) =>
    !name.startsWith(SYSTEM_LABEL_PREFIX)
  );
  const state = (
    <>
      <StateBadge row={row} />{" "}
      <small className="muted">
        <Time ms={row.sinceMs} />
      </small>
    </>
  );
  const id = <Text mono value={row.id} />;
  return (
    <Facts
      items={[
        ["State", state],
        [
          "Cluster",
          row.cluster && (
            <Link key="cluster" to={path`/clusters/${row.cluster}`}>{row.cluster}</Link>
          ),
        ],
        ["Role", row.isLocked ? `${row.role}, locked` : row.role],
        ["Scheduling", row.cordon],
        ["Talos", talosOf(row)],
        ["Hardware", hardwareOf(row, "arch", "cores", "mem", "storage")],
        ["Addresses", row.addresses.replaceAll(" ", ", ")],
        ["Serial", row.serial],
        ["Provider", row.provider],
        ["UUID", id],
        ["Labels", given.length > 0 && <Labels key="labels" labels={Object.fromEntries(given)} />],
      ]}
    />
  );
}
