// SPDX-License-Identifier: AGPL-3.0-or-later

/** A controller input with the settings of a machine. @module */

import { derived, one, parent } from "../../cosi/inputs.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";

/** The settings that apply to a ClusterMachine; the narrowest scope wins. */
export const MACHINE_SETTINGS = derived({
  cluster: parent(Cluster, LABEL_CLUSTER),
  set: parent(MachineSet, LABEL_MACHINE_SET),
  node: one(MachineSetNode),
}, ({ cluster, set, node }) => settingsOf(cluster?.metadata, set?.metadata, node?.metadata));
