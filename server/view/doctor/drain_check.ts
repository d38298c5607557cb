// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for machines that are drained on request. @module */

import { withContext } from "../../../lib/base/reason.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { listDrained, subcommandToEndDrain } from "../../../resources/maintenance/drains.ts";
import { type Finding, findingOf } from "./finding.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";

/** A forgotten drain holds the cluster's next upgrade. */
export function checkDrains(state: StateView, cluster: string): Finding[] {
  const nameOf = (id: string) => peekResource(state, MachineStatus, id)?.spec.network?.hostname;
  return listDrained(peekResource(state, ClusterDisruptions, cluster)?.spec).map((id) => {
    const subcommand = subcommandToEndDrain(peekResource(state, ClusterMachineStatus, id));
    const reason = subcommand === "uncordon"
      ? DisruptionReason.MachineDrained()
      : MachineReason.MachineOutOfService(
        "this is no fault, but upgrades and reboots may wait for it",
      );
    return findingOf(withContext(withHostNames(id, nameOf), reason), {
      cluster,
      commands: [ctl("machine", subcommand, id)],
    });
  });
}
