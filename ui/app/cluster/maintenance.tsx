// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Dialogs and the Maintenance tab of a cluster: pause, maintenance windows and CA rotation.
 *
 * @module
 */

import { type ReactNode, useState } from "react";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { useDisruptionBlock } from "./cluster_parts.tsx";
import { caRotation } from "./cluster_proposals.ts";
import { clusterOperatorRole } from "./cluster_view.ts";
import { DisruptionBudgetCard } from "./disruption_budget.tsx";
import { PauseDialog } from "./pause_dialog.tsx";
import { SettingsCard } from "./setting_forms.tsx";
import { parseDurationField } from "./duration_field.ts";
import {
  windowAddition,
  windowClosing,
  windowOpening,
  windowRemoval,
} from "./maintenance_proposals.ts";
import { RepairCard } from "./repair.tsx";
import { pauseProposal } from "./verb_proposals.ts";
import { findCronProblem, isTimeZone } from "../../../lib/lang/cron.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { useNow } from "../../core/hooks/now.ts";
import { formatTime } from "../../core/text/format.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

/** Returns the pause action (or "Resume" for a paused cluster) and its dialog. */
export function usePause(id: string, label: string): { action: Action; dialog: ReactNode } {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const needs = clusterOperatorRole(id);
  return {
    action: useDisruptionBlock(id)?.kind === "pause"
      ? { label: "Resume", needs, run: () => propose(pauseProposal("resume", [id])) }
      : { label, needs, run: () => setDialog("pause") },
    dialog: dialog === "pause" && <PauseDialog scope={[id]} onClose={() => setDialog("")} />,
  };
}

interface DialogProps {
  readonly id: string;
  readonly onClose: () => void;
}

function WindowDialog({ id, onClose }: DialogProps) {
  const [cron, setCron] = useState("0 2 * * sat");
  const [length, setLength] = useState("4h");
  const [timeZone, setTimeZone] = useState(Intl.DateTimeFormat().resolvedOptions().timeZone);
  const { word, error } = parseDurationField(length);
  const added = {
    cron: cron.trim().replace(/\s+/g, " ").toLowerCase(),
    duration: word,
    timeZone: timeZone.trim() || "UTC",
  };
  const cronProblem = findCronProblem(added.cron);
  const cronError = cronProblem && `The schedule ${cronProblem}`;
  const zoneError = !isTimeZone(added.timeZone) && "Enter a time zone such as Europe/Berlin or UTC";
  const proposal = () => windowAddition(id, added);
  return (
    <FormDialog
      title="Add a maintenance window"
      onClose={onClose}
      needs={clusterOperatorRole(id)}
      disabled={cronError || error || zoneError}
      proposal={proposal}
    >
      <TextField
        label="Opens"
        required
        value={cron}
        onChange={setCron}
        error={cronError}
        hint="Cron expression: minute, hour, day of the month, month, day of the week."
      />
      <TextField label="Duration" required value={length} onChange={setLength} error={error} />
      <TextField
        label="Time zone"
        value={timeZone}
        onChange={setTimeZone}
        error={zoneError}
        suggestions={Intl.supportedValuesOf("timeZone")}
      />
    </FormDialog>
  );
}

/** Renders the maintenance windows and the CA rotation actions. */
export function MaintenanceTab({ id }: { readonly id: string }) {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const maintenance = useExisting(ClusterMaintenance, id);
  const windows = mapRemote(maintenance, ({ spec }) => spec.windows);
  const [openUntilMs, nowMs] = [instantMs(maintenance.value?.spec.openUntil), useNow(20_000)];
  const isClosed = useDisruptionBlock(id)?.kind === "window";
  const needs = clusterOperatorRole(id);
  const open = () => propose(windowOpening(id));
  return (
    <div className="stack">
      <Card
        title="Maintenance windows"
        actions={[{
          label: "Add a window",
          needs,
          run: () => setDialog("window"),
        }, ...isClosed ? [{ label: "Open for an hour", needs, run: open }] : []]}
      >
        <Load
          of={windows}
          what="maintenance windows"
          empty={
            <p className="muted">
              No maintenance windows. Upgrades and changes can start at any time.
            </p>
          }
        >
          {(all) => (
            <ul className="list">
              {all.map(({ cron, duration, timeZone }, at) => (
                <li key={at} className="row">
                  <Text value={cron} mono />
                  <Text value={`for ${duration}, ${timeZone || "UTC"}`} />
                  <Button
                    label="Remove"
                    kind="quiet"
                    needs={needs}
                    run={() => propose(windowRemoval(id, { cron, duration, timeZone }))}
                  />
                </li>
              ))}
            </ul>
          )}
        </Load>
        {openUntilMs > nowMs && (
          <div className="row">
            <span>A one-time window is open until {formatTime(openUntilMs)}.</span>
            <Button
              label="Close the window"
              kind="quiet"
              needs={needs}
              run={() => propose(windowClosing(id))}
            />
          </div>
        )}
      </Card>
      <DisruptionBudgetCard id={id} />
      <RepairCard id={id} />
      <SettingsCard id={id} />
      <Card
        title="Certificate authorities"
        actions={(["Talos", "Kubernetes"] as const).map((which) => ({
          label: `Rotate ${which} CA`,
          needs,
          run: () => propose(caRotation(id, which)),
        }))}
      >
        <p className="muted">
          A CA is rotated while the cluster runs, without a reboot. Break-glass credentials stop
          working. Kubeconfigs and talosconfigs that connect through this server stay valid.
        </p>
      </Card>
      {dialog === "window" && <WindowDialog id={id} onClose={() => setDialog("")} />}
    </div>
  );
}
