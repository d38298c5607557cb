// SPDX-License-Identifier: AGPL-3.0-or-later

/** The actions on an incarnation that a failed run has locked: unlock it, or repeat the run. @module */

import { type ReactNode, useState } from "react";
import { path, useShell } from "../../core/hooks/shell.ts";
import type { Action } from "../../core/parts/button.tsx";
import { TextField } from "../../core/parts/form.tsx";
import type { Incarnation, RunStarted } from "../api/replies.ts";
import { RequestDialog } from "../parts/submit.tsx";
import { useShowRun } from "./runs_table.tsx";

export function isLocked({ status }: Incarnation): boolean {
  return ["error_locked", "migration_failed", "destroy_failed"].includes(status);
}

/** Tells why no run can start. A run in check mode can start on a locked incarnation. */
export function findBlocker(incarnation: Incarnation, isDry: boolean): string | undefined {
  const { name, status } = incarnation;
  if (status === "applying" || status === "destroying") return `${name} has a run in progress`;
  return isLocked(incarnation) && !isDry
    ? `${name} is locked: unlock it, or use check mode`
    : undefined;
}

/** Returns the create scenario if its last run did not finish. `converge` may need its state. */
export function unfinishedCreationOf(
  { status, status_details, created_scenario }: Incarnation,
): string | undefined {
  const scenario = status_details?.scenario;
  return status === "drift" && scenario === created_scenario && scenario !== "converge"
    ? scenario
    : undefined;
}

const TEXTS = {
  unlock: {
    label: "Unlock",
    effect: "Unlocking allows new runs. It changes no host, and rolls nothing back: " +
      "inspect the hosts that failed first. The input of the failed run, such as a new " +
      "password, is discarded, unless the incarnation was created with it.",
  },
  "rerun-last": {
    label: "Retry failed run",
    effect: "The run is repeated with the same input, limit and tags, " +
      "and with the current sources, hosts and secrets.",
  },
};

/** Returns no actions unless the incarnation is locked. */
export function useRecovery(
  incarnation: Incarnation | undefined,
  denial: (permission: string) => string | undefined,
): { actions: Action[]; dialog: ReactNode } {
  const [open, setOpen] = useState<keyof typeof TEXTS>();
  const showRun = useShowRun(incarnation?.name ?? "", denial);
  const names = (["unlock", "rerun-last"] as const).filter((name) =>
    incarnation &&
    (name === "unlock" ? isLocked(incarnation) : incarnation.status === "error_locked")
  );
  return {
    actions: names.map((name) => ({
      label: TEXTS[name].label,
      kind: name === names.at(-1) ? "primary" : undefined,
      disabled: denial(`incarnation.${name}`),
      run: () => setOpen(name),
    })),
    dialog: open && incarnation && (
      <ReasonDialog
        name={incarnation.name}
        action={open}
        onStart={showRun}
        onClose={() => setOpen(undefined)}
      />
    ),
  };
}

function ReasonDialog(
  { name, action, onStart, onClose }: {
    name: string;
    action: keyof typeof TEXTS;
    onStart(id: string): void;
    onClose(): void;
  },
) {
  const { message } = useShell();
  const [reason, setReason] = useState("");
  const { label, effect } = TEXTS[action];
  return (
    <RequestDialog
      title={`${label}: ${name}`}
      submit={label}
      onClose={onClose}
      request={async (client) => {
        const route = path`/incarnations/${name}/${action}`;
        const { apply_id } = await client.send<RunStarted>("POST", route, { reason });
        if (apply_id === undefined) message.set({ text: `Unlocked ${name}` });
        else onStart(apply_id);
      }}
    >
      <p>{effect}</p>
      <TextField
        label="Reason"
        hint="Recorded in the audit log"
        required
        value={reason}
        onChange={setReason}
      />
    </RequestDialog>
  );
}
