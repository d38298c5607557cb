// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the change of the Talos version with which a free machine joins a cluster. @module */

import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { talosOfFreeMachine } from "../../../resources/machine/can_install.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";

/** Such as "downgraded from Talos 1.13.9 to 1.12.11"; absent if the version stays or is unknown. */
export function describeVersionChange(
  state: StateView,
  machine: string,
  cluster: string,
): string | undefined {
  const version = peekResource(state, Cluster, cluster)?.spec.talosVersion ?? "";
  const offered = peekResource(state, OfferedTalosVersion, version);
  const status = peekResource(state, MachineStatus, machine);
  const [from, to] = [status && talosOfFreeMachine(status), offered && talosOf(offered)];
  if (!from || !to || from === to) return undefined;
  return `${isLowerVersion(to, from) ? "downgraded" : "upgraded"} from Talos ${from} to ${to}`;
}
