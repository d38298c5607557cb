// SPDX-License-Identifier: AGPL-3.0-or-later

/** The auto-repair rule of a cluster, its form, and the latest repair events. @module */

import { useState } from "react";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { RepairRule } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Checkbox, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Table } from "../../core/parts/table.tsx";
import { Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize } from "../../core/text/format.ts";
import { clusterOperatorRole, useClusterView } from "./cluster_view.ts";
import { parseDurationField } from "./duration_field.ts";
import { repairDisabling, repairEnabling } from "./maintenance_proposals.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

const TYPES = { named: [ClusterMaintenance, ClusterRepairStatus], labelled: [] };

function RepairDialog(
  { id, onClose, ...props }: { id: string; rule: RepairRule | undefined; onClose(): void },
) {
  const [rule] = useState(props.rule);
  const [afterText, setAfter] = useState(rule?.after ?? "10m");
  const [replaceText, setReplace] = useState(rule?.replaceAfter ?? "20m");
  const [replaces, setReplaces] = useState(!rule?.rebootOnly);
  const [outsideWindows, setOutside] = useState(rule?.outsideWindows ?? false);
  const [after, replace] = [afterText, replaces ? replaceText : ""].map(parseDurationField);
  const replaceAfter = (replaces ? replace?.word : rule?.replaceAfter) ?? "";
  const words = { after: after?.word ?? "", replaceAfter };
  const changed = { ...words, rebootOnly: !replaces, outsideWindows };
  return (
    <FormDialog
      title="Auto-repair"
      onClose={onClose}
      needs={clusterOperatorRole(id)}
      disabled={after?.error || replace?.error}
      proposal={() => repairEnabling(id, rule, changed)}
    >
      <TextField
        label="Reboot after"
        required
        value={afterText}
        onChange={setAfter}
        error={after?.error}
        hint="How long a machine may stay not ready."
      />
      <Checkbox
        label="Replace a machine that the reboot does not fix"
        value={replaces}
        onChange={setReplaces}
        hint="Only in machine sets that use a class."
      />
      {replaces && (
        <TextField
          label="Replace after"
          value={replaceText}
          onChange={setReplace}
          error={replace?.error}
          hint="Counted from the reboot. Choose a time well above the machine's boot time."
        />
      )}
      <Checkbox
        label="Also repair outside maintenance windows"
        value={outsideWindows}
        onChange={setOutside}
      />
    </FormDialog>
  );
}

function factsOf({ after, replaceAfter, rebootOnly, outsideWindows }: RepairRule) {
  return [
    ["Reboot", `after ${after} not ready`],
    ["Replace", rebootOnly ? "never" : `${replaceAfter || after} after the reboot`],
    ["When", outsideWindows ? "at any time, unless paused" : "inside the maintenance windows"],
  ] as const;
}

/** Renders the auto-repair card. */
export function RepairCard({ id }: { readonly id: string }) {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const remote = useClusterView(id, TYPES);
  const rule = remote.value?.(ClusterMaintenance).get(id)?.spec.repair;
  const { events = [], reason = "" } = remote.value?.(ClusterRepairStatus).get(id)?.spec ?? {};
  const nameOf = useNamesIn(events.map(({ machine }) => machine));
  const needs = clusterOperatorRole(id);
  const actions = [
    { label: rule ? "Edit the rule" : "Enable auto-repair", needs, run: () => setDialog("repair") },
    ...rule ? [{ label: "Disable", needs, run: () => propose(repairDisabling(id)) }] : [],
  ];
  const off = <p className="muted">Off. A machine that stays not ready is left as it is.</p>;
  return (
    <Card title="Auto-repair" actions={actions} help="clusters/safety#auto-repair">
      <Load of={remote} what="the repair rule">
        {() => rule ? <Facts items={factsOf(rule)} /> : off}
      </Load>
      {reason && <Notice tone="changing">{capitalize(reason)}</Notice>}
      {events.length > 0 && (
        <Table
          label="Repair events"
          rows={events.map((event, at) => ({ ...event, at })).reverse()}
          idOf={({ at }) => String(at)}
          columns={[
            { title: "Time", cell: ({ time }) => <Time ms={instantMs(time)} />, grow: 0 },
            { title: "Machine", cell: ({ machine }) => nameOf(machine) },
            { title: "Event", cell: ({ what }) => what, grow: 0 },
            { title: "Reason", cell: (event) => event.reason, grow: 3, isSpare: true },
          ]}
        />
      )}
      {dialog === "repair" && remote.value && (
        <RepairDialog
          id={id}
          rule={rule}
          onClose={() => setDialog("")}
        />
      )}
    </Card>
  );
}
