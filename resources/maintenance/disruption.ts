// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources with which machines are taken down within their cluster's disruption budget. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterDisruptionsSpecSchema,
  DisruptionRequestSpecSchema,
  MachineDisruptionSpecSchema,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { ClusterDrainStatusSpecSchema } from "../../proto/gen/batuta/drain_pb.ts";
import { ClusterHookStatusSpecSchema } from "../../proto/gen/batuta/hook_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_CLUSTER, OF_MACHINE, OF_SERVER } from "../permissions.ts";

const PROCEDURE = readBy("disruption.MachineDisruptionController");

/**
 * The machines of a cluster that may be down, and those that wait for its disruption budget or its
 * health checks; the ID is the cluster's name.
 */
export const ClusterDisruptions = defineResource({
  type: "ClusterDisruptions.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterDisruptionsSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The nodes that wait for replicas, and the workloads that they protect; the ID is the cluster's name. */
export const ClusterDrainStatus = defineResource({
  type: "ClusterDrainStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterDrainStatusSpecSchema,
  writer: "controller",
  // It has the IDs of patches, which the Reader role does not see.
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});

/** The hooks whose `after` Job has not succeeded yet; the ID is the cluster's name. */
export const ClusterHookStatus = defineResource({
  type: "ClusterHookStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterHookStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/**
 * The progress of a machine from waiting for the disruption budget, through its drain, to the
 * uncordon; the ID is the machine's UUID.
 */
export const MachineDisruption = defineResource({
  type: "MachineDisruptions.batuta.altlinux.org",
  namespace: "default",
  schema: MachineDisruptionSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/**
 * A request to reboot or drain a machine, to take it out of service, or to wipe data disks in its
 * removal; the ID is the machine's UUID. The server deletes it when the reboot or the removal is done.
 */
export const DisruptionRequest = defineResource({
  type: "DisruptionRequests.batuta.altlinux.org",
  namespace: "default",
  schema: DisruptionRequestSpecSchema,
  writer: "clients",
  permissions: { ...OF_SERVER, cluster: { by: "machine", may: "write" } },
  access: writable(DisruptionRequestSpecSchema, {
    reader: PROCEDURE,
    fields: {
      purpose: PROCEDURE,
      ticket: PROCEDURE,
      boot: PROCEDURE,
      memberSince: PROCEDURE,
      powerCycle: PROCEDURE,
      outOfService: PROCEDURE,
      now: readBy("disruption.ClusterDisruptionsController"),
      respectedPauses: readBy("disruption.ClusterDisruptionsController"),
      overridesLock: readBy("disruption.ClusterDisruptionsController"),
      acceptedWorkloads: readBy("disruption.ClusterDrainStatusController"),
      dataDisks: readBy("config.ClusterMachineConfigStatusController"),
    },
  }),
});
