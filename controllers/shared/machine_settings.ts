// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the settings of a machine, as a controller input or from the state. @module */

import { derived, one, parent } from "../../lib/cosi/inputs.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { type Settings, settingsOf } from "../../resources/cluster/settings.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";

/** The settings that apply to a ClusterMachine; the narrowest scope wins. */
export const MACHINE_SETTINGS = derived({
  cluster: parent(Cluster, LABEL_CLUSTER),
  set: parent(MachineSet, LABEL_MACHINE_SET),
  node: one(MachineSetNode),
}, ({ cluster, set, node }) => settingsOf(cluster?.metadata, set?.metadata, node?.metadata));

/** The same settings, for code without inputs. */
export function readMachineSettings(state: StateView, cluster: string, machine: string): Settings {
  const node = peekResource(state, MachineSetNode, machine)?.metadata;
  const set = peekResource(state, MachineSet, node?.labels[LABEL_MACHINE_SET] ?? "")?.metadata;
  return settingsOf(peekResource(state, Cluster, cluster)?.metadata, set, node);
}
