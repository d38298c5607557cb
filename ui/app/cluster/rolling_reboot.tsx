// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that reboots a cluster or a machine set, one machine after another. @module */

import { type ReactNode, useState } from "react";
import { useParam } from "../../core/hooks/host.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { clusterOperatorRole, useMembers } from "./cluster_view.ts";
import { rebooting } from "./reboot_proposal.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

function RebootDialog({ id, onClose }: { id: string; onClose(): void }) {
  const members = useMembers(id).value;
  const [set, setSet] = useState("");
  const [powerCycle, setPowerCycle] = useState(false);
  const [acceptsDowntime, setAcceptsDowntime] = useState(false);
  const rows = members?.filter((row) => set === "" || row.set === set) ?? [];
  const sets = new Set(members?.map((row) => row.set));
  return (
    <FormDialog
      title="Rolling reboot"
      onClose={onClose}
      needs={clusterOperatorRole(id)}
      disabled={members === undefined && "The machines are loading"}
      proposal={() => rebooting(id, set, rows, powerCycle, acceptsDowntime)}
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
      <Checkbox
        label="Accept downtime"
        value={acceptsDowntime}
        onChange={setAcceptsDowntime}
        hint="Lets the workloads that would stop this reboot go down. The preview lists them."
      />
    </FormDialog>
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
