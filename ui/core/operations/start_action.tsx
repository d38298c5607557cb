// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts an action on machines: shows a form if the action needs input, then opens the preview.
 *
 * @module
 */

import { type ReactNode, useContext, useLayoutEffect } from "react";
import { type MachineRow, reasonOf } from "../fleet/row.ts";
import { StateBadge } from "../fleet/state_badge.tsx";
import { useFleet } from "../hooks/fleet.ts";
import { Button } from "../parts/button.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { type Column, LongText, Table } from "../parts/table.tsx";
import { ProgressContext, usePropose } from "../preview/propose.ts";
import type { Proposal } from "../preview/proposal.ts";
import { Text } from "../parts/text.tsx";
import { count, formatList } from "../text/format.ts";
import { type Choices, findOverride, planCalls, type Verb } from "./call_plan.ts";
import { DisksForm, JoinForm, LabelForm, OutOfServiceForm, ReplaceForm } from "./forms.tsx";
import { planSkips } from "./skip_plan.ts";
import { planRemoval } from "./write_plans.ts";
import { Badge } from "../parts/badge.tsx";
import { OVERRIDE_LABELS } from "../../../resources/machine/operation_buttons.ts";

/** The button label of a machine action. */
export type MachineActionName =
  | Verb
  | "Skip"
  | "Resume"
  | "Label"
  | "Add to cluster"
  | "Remove from server";

function formOf(
  actionName: MachineActionName,
  rows: readonly MachineRow[],
): typeof LabelForm | undefined {
  if (actionName === "Label") return LabelForm;
  if (actionName === "Add to cluster") return JoinForm;
  if (actionName === "Take out of service") return OutOfServiceForm;
  if (rows.length > 1) return undefined;
  if (actionName === "Replace") return ReplaceForm;
  return actionName === "Wipe disks" ? DisksForm : undefined;
}

/** Shows the form of the chosen action, or opens its preview directly. */
export function StartMachineAction(
  { actionName, rows, onClose }: {
    actionName: MachineActionName;
    rows: readonly MachineRow[];
    onClose(): void;
  },
) {
  const propose = usePropose();
  const whom = rows.length === 1 ? rows[0]?.name : count(rows.length, "machine");
  const Ask = formOf(actionName, rows);
  const preview = (makePlan: Proposal["plan"]): void =>
    propose({
      title: `${actionName}: ${whom}`,
      verb: actionName === "Label" || actionName.startsWith("Cancel") ? "Apply" : actionName,
      onDone: onClose,
      async plan(api) {
        const plan = await makePlan(api);
        const ids = new Set(plan.follow?.map(({ id }) => id));
        const clusters = new Set(rows.map(({ cluster }) => cluster));
        const [cluster] = clusters;
        const isRollout = actionName === "Reboot" && clusters.size === 1 && cluster;
        const table = ids.size > 0 && (
          <Progress ids={ids} isShutdown={actionName === "Shut down"} />
        );
        return {
          ...plan,
          follow: [],
          progress: isRollout ? <Reboots cluster={cluster} table={table} /> : table,
        };
      },
    });
  const previewCalls = (verb: Verb, choices: Choices): void =>
    preview(async (api) => {
      const plan = await planCalls(api, verb, rows, choices);
      const flag = await findOverride(api, verb, rows, plan, choices);
      const detail = flag && (
        <Button
          kind="danger"
          label={OVERRIDE_LABELS[flag]}
          run={() => previewCalls(verb, { ...choices, [flag]: true })}
        />
      );
      return { ...plan, detail };
    });
  useLayoutEffect(() => {
    if (Ask !== undefined) return;
    onClose();
    if (actionName === "Remove from server") preview((api) => planRemoval(api, rows));
    else if (actionName === "Skip" || actionName === "Resume") {
      preview((api) => planSkips(api, actionName, rows));
    } else if (actionName !== "Label" && actionName !== "Add to cluster") {
      previewCalls(actionName, {});
    }
  }, [actionName]);
  return Ask
    ? (
      <Dialog title={actionName} onClose={onClose}>
        <p className="muted">
          <Text value={formatList(rows.map(({ name }) => name))} />
        </p>
        <Ask rows={rows} onPlan={preview} onCalls={previewCalls} />
      </Dialog>
    )
    : null;
}

/** A reboot with `--now` is no rollout, so only the table shows it. */
function Reboots({ cluster, table }: { cluster: string; table: ReactNode }) {
  const View = useContext(ProgressContext);
  return View ? <View id={cluster} otherwise={table} /> : <>{table}</>;
}

const COLUMNS: readonly Column<MachineRow>[] = [
  { title: "Machine", width: 160, cell: (row) => row.name },
  { title: "State", width: 140, grow: 0, cell: (row) => <StateBadge row={row} /> },
  { title: "Cluster", cell: (row) => row.cluster },
  { title: "Reason", grow: 3, cell: (row) => <LongText value={reasonOf(row)} /> },
];

function Progress({ ids, isShutdown }: { ids: ReadonlySet<string>; isShutdown: boolean }) {
  const rows = useFleet().value?.filter(({ id }) => ids.has(id)) ?? [];
  // A machine in maintenance mode reports no stage while it shuts down.
  const running = isShutdown ? rows.filter(({ isConnected }) => isConnected) : [];
  return (
    <>
      {running.length > 0 && (
        <Badge tone="changing">
          {`Waiting for ${count(running.length, "machine")} to disconnect`}
        </Badge>
      )}
      <Table
        label="Current state of the machines"
        rows={rows}
        idOf={({ id }) => id}
        columns={COLUMNS}
      />
    </>
  );
}
