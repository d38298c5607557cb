// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The list of actions on one or more machines. Their forms and plans are loaded on demand.
 *
 * @module
 */

import { type ReactNode, useState } from "react";
import type { MachineRow } from "../fleet/row.ts";
import { usePermissions } from "../hooks/permissions.ts";
import type { Action } from "../parts/button.tsx";
import { onDemand } from "../parts/load.tsx";
import type { MachineActionName } from "../operations/start_action.tsx";

const StartMachineAction = onDemand(async () =>
  (await import("../operations/start_action.tsx")).StartMachineAction
);

interface ActionDefinition extends Pick<Action, "key" | "kind" | "keywords"> {
  readonly label: MachineActionName;
  /** A condition that at least one selected machine must meet, and its description. */
  readonly only?: readonly [string, (row: MachineRow) => boolean];
  /** The action is listed only if it applies to a selected machine. */
  readonly when?: (row: MachineRow) => boolean;
  /** Requires a server-wide role; a role on the machine's cluster is not enough. */
  readonly isOfServer?: boolean;
}

const CONNECTED: ActionDefinition["only"] & object = [
  "that are connected",
  (row) => row.isConnected,
];

function isMember({ cluster }: MachineRow): boolean {
  return cluster !== "";
}

function isOutside({ cluster }: MachineRow): boolean {
  return cluster === "";
}

const MACHINE_ACTIONS: readonly ActionDefinition[] = [
  { label: "Return to service", when: (row) => row.isOutOfService },
  { label: "Label", key: "e", isOfServer: true },
  { label: "Add to cluster", when: isOutside, isOfServer: true },
  { label: "Reboot", only: CONNECTED, keywords: "restart" },
  {
    label: "Skip",
    keywords: "lock rollout",
    when: (row) => isMember(row) && !row.isLocked,
    only: ["that are workers and not locked", (row) => row.role === "worker" && !row.isLocked],
  },
  { label: "Resume", when: (row) => row.isLocked, keywords: "unlock rollout" },
  { label: "Cancel reboot", when: (row) => row.isRebootRequested },
  {
    label: "Cordon",
    when: (row) => isMember(row) && row.cordon === "",
    keywords: "unschedulable",
  },
  {
    label: "Take out of service",
    when: (row) => isMember(row) && !row.isOutOfService,
    keywords: "hardware maintenance drain power off",
  },
  {
    label: "Drain",
    when: (row) => isMember(row) && !row.isOutOfService,
    keywords: "evict pods maintenance",
  },
  // A disconnected machine cannot report that its node is cordoned.
  {
    label: "Uncordon",
    when: (row) => !row.isOutOfService && (row.cordon !== "" || isMember(row) && !row.isConnected),
  },
  { label: "Shut down", only: CONNECTED },
  {
    label: "Power on",
    when: (row) => row.provider !== "",
    only: ["of a provider that are off", (row) => row.provider !== "" && !row.isConnected],
  },
  { label: "Replace", when: isMember },
  { label: "Cancel replacement", when: (row) => row.isReplacing },
  { label: "Remove from cluster", kind: "danger", when: isMember, keywords: "wipe reset delete" },
  { label: "Cancel removal", when: (row) => row.isRemovalCancelable, keywords: "keep undo" },
  { label: "Wipe disks", kind: "danger", when: isOutside },
  {
    label: "Release",
    kind: "danger",
    keywords: "force remove",
    when: (row) => isMember(row) && row.state !== "running",
  },
  {
    label: "Remove from server",
    kind: "danger",
    when: isOutside,
    isOfServer: true,
    keywords: "delete",
  },
];

/** Returns the actions and a dialog to render. A started action keeps its original machines. */
export function useMachineActions(
  rows: readonly MachineRow[],
): { actions: Action[]; dialog: ReactNode } {
  const { may } = usePermissions();
  const [begun, begin] = useState<{ actionName: MachineActionName; rows: readonly MachineRow[] }>();
  const cluster = rows.find(({ cluster }) => may({ role: "Operator", cluster }))?.cluster;
  const listed = MACHINE_ACTIONS.filter(({ when }) =>
    !when || rows.length === 0 || rows.some(when)
  );
  return {
    actions: listed.map(({ only, when: _, isOfServer, ...action }) => ({
      ...action,
      needs: isOfServer ? "Operator" : { role: "Operator", cluster },
      disabled: rows.length === 0
        ? "Select machines first"
        : action.label === "Wipe disks" && rows.length > 1
        ? "Select one machine"
        : only && !rows.some(only[1]) && `Only for machines ${only[0]}`,
      run: () => begin({ actionName: action.label, rows }),
    })),
    dialog: begun && <StartMachineAction {...begun} onClose={() => begin(undefined)} />,
  };
}
