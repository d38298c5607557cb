// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that reboots a cluster or a machine set, one machine after another. @module */

import { type ReactNode, useState } from "react";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { useParam } from "../../core/hooks/host.ts";
import { planCalls } from "../../core/operations/call_plan.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Checkbox, Form, Select } from "../../core/parts/form.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { ctl } from "../../core/text/safe.ts";
import { clusterOperatorRole, useMembers } from "./cluster_view.ts";

function rebooting(
  id: string,
  set: string,
  rows: readonly MachineRow[],
  powerCycle: boolean,
): Proposal {
  return {
    title: `Reboot ${set || id}`,
    verb: "Reboot",
    async plan(api) {
      const { locked = [], free = [] } = Object.groupBy(
        rows,
        (row) => row.isLocked ? "locked" : "free",
      );
      if (free.length === 0) return { steps: [], problems: ["There is no unlocked machine"] };
      const plan = await planCalls(api, "Reboot", free, { rolling: true, powerCycle });
      // As with the command, nothing is requested unless every machine can be rebooted.
      if (plan.skipped?.length) return { steps: [], problems: plan.skipped };
      const flags = [...set ? ["--set", set] : [], ...powerCycle ? ["--power-cycle"] : []];
      return {
        ...plan,
        skipped: locked.map(({ name }) => `${name}: it is locked`),
        command: ctl("cluster", "reboot", id, ...flags),
        follow: [refOf(Cluster, id)],
      };
    },
  };
}

/** Withdraws the reboots that have not started. */
export function rebootCancellation(id: string, rows: readonly MachineRow[]): Proposal {
  return {
    title: `Cancel the reboots of ${id}`,
    verb: "Cancel reboots",
    plan: async (api) => ({
      ...await planCalls(api, "Cancel reboot", rows, {}),
      command: ctl("rollout", "undo", `${id}/reboot`),
    }),
  };
}

function RebootDialog({ id, onClose }: { id: string; onClose(): void }) {
  const propose = usePropose();
  const members = useMembers(id).value;
  const [set, setSet] = useState("");
  const [powerCycle, setPowerCycle] = useState(false);
  const rows = members?.filter((row) => set === "" || row.set === set) ?? [];
  const sets = new Set(members?.map((row) => row.set));
  return (
    <Dialog title="Rolling reboot" onClose={onClose}>
      <Form
        needs={clusterOperatorRole(id)}
        disabled={members === undefined && "The machines are loading"}
        onSubmit={() => propose({ ...rebooting(id, set, rows, powerCycle), onDone: onClose })}
      >
        <p className="muted">
          The server drains and reboots the machines within the disruption budget, and waits until
          each is healthy. It continues if you close this page.
        </p>
        <Select
          label="Machines"
          value={set}
          onChange={setSet}
          options={[{ value: "", label: "The whole cluster" }, ...sets]}
        />
        <Checkbox
          label="Power cycle"
          value={powerCycle}
          onChange={setPowerCycle}
          hint="Reboots through the firmware instead of kexec."
        />
      </Form>
    </Dialog>
  );
}

/** Returns the action and its dialog. */
export function useRollingReboot(id: string): { action: Action; dialog: ReactNode } {
  const [dialog, setDialog] = useParam("dialog");
  return {
    action: {
      label: "Rolling reboot",
      needs: clusterOperatorRole(id),
      run: () => setDialog("reboot"),
    },
    dialog: dialog === "reboot" && <RebootDialog id={id} onClose={() => setDialog("")} />,
  };
}
