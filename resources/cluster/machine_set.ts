// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine set and its machines. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  MachineSetNodeSpecSchema,
  MachineSetSpecSchema,
  NodeForceDestroyRequestSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { fulfilled, readBy } from "../field_policy.ts";
import { IN_CLUSTER, OF_SERVER } from "../permissions.ts";
import { ALWAYS_KUBERNETES } from "./kubernetes_feature.ts";

/** Machines of one role in a cluster: the control plane or a group of workers. */
export const MachineSet = defineResource({
  type: "MachineSets.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetSpecSchema,
  writer: "clients",
  permissions: IN_CLUSTER,
  access: writable(MachineSetSpecSchema, {
    reader: readBy("cluster.MachineSetStatusController"),
    fields: {
      updateStrategy: readBy("rollout.MachineSetSlotsController"),
      updateStrategyConfig: readBy("rollout.MachineSetSlotsController"),
      upgradeStrategy: fulfilled("machines are upgraded in turn: one, or as many as are named"),
      upgradeStrategyConfig: readBy("rollout.MachineSetSlotsController"),
      deleteStrategy: readBy("cluster.MachineSetNodeController"),
      deleteStrategyConfig: readBy("cluster.MachineSetNodeController"),
      machineClass: readBy("cluster.MachineSetNodeController"),
      machineAllocation: readBy("cluster.MachineSetNodeController"),
      bootstrapSpec: readBy("cluster.ClusterBootstrapStatusController"),
      kubernetes: ALWAYS_KUBERNETES,
    },
  }),
});

/**
 * Adds a machine to a machine set; the ID is the machine's UUID. Users can also lock and delete the
 * MachineSetNodes that the server created from a machine class.
 */
export const MachineSetNode = defineResource({
  type: "MachineSetNodes.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetNodeSpecSchema,
  writer: "clients",
  permissions: IN_CLUSTER,
  access: writable(MachineSetNodeSpecSchema, {
    reader: readBy("cluster.ClusterMachineController"),
    fields: { kubernetes: ALWAYS_KUBERNETES },
  }),
});

/** Force-removes a machine from its cluster; the ID is the machine's UUID. */
export const NodeForceDestroyRequest = defineResource({
  type: "NodeForceDestroyRequests.omni.sidero.dev",
  namespace: "default",
  schema: NodeForceDestroyRequestSpecSchema,
  writer: "clients",
  permissions: { ...OF_SERVER, cluster: { by: "machine", may: "write" } },
  access: writable(NodeForceDestroyRequestSpecSchema, {
    reader: readBy("config.ClusterMachineConfigStatusController"),
    fields: {},
  }),
});
