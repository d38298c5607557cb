// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's findings for machines that are drained on request. @module */

import { withContext } from "../../../lib/base/reason.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { listDrained } from "../../../resources/maintenance/drains.ts";
import { type Finding, findingOf } from "./finding.ts";

/** A forgotten drain holds the cluster's next upgrade. */
export function checkDrains(state: StateView, cluster: string): Finding[] {
  const nameOf = (id: string) => peekResource(state, MachineStatus, id)?.spec.network?.hostname;
  return listDrained(peekResource(state, ClusterDisruptions, cluster)?.spec).map((id) =>
    findingOf(withContext(withHostNames(id, nameOf), DisruptionReason.MachineDrained()), {
      cluster,
      commands: [ctl("machine", "uncordon", id)],
    })
  );
}
