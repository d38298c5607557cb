// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources with which a rollout tests changes on one machine first. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterCanariesSpecSchema,
  ClusterProbeStatusSpecSchema,
  CniVerificationSpecSchema,
  ConfigVerificationSpecSchema,
  RebootVerificationSpecSchema,
} from "../../proto/gen/batuta/verification_pb.ts";
import { IN_CLUSTER, OF_CLUSTER, OF_MACHINE } from "../permissions.ts";

/**
 * The probes and the canary reboot that test a machine's configuration change; the ID is the
 * machine's UUID. It exists only during a change.
 */
export const ConfigVerification = defineResource({
  type: "ConfigVerifications.batuta.altlinux.org",
  namespace: "default",
  schema: ConfigVerificationSpecSchema,
  writer: "controller",
  // The hashes are derived from patches, which only Operators may read.
  permissions: { ...OF_MACHINE, read: "Operator" },
  access: "readOnly",
});

/** The machines that test configuration changes for their cluster; the ID is the cluster's name. */
export const ClusterCanaries = defineResource({
  type: "ClusterCanaries.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterCanariesSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});

/** The probes that test a machine's Talos upgrade or requested reboot; the ID is its UUID. */
export const RebootVerification = defineResource({
  type: "RebootVerifications.batuta.altlinux.org",
  namespace: "default",
  schema: RebootVerificationSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** The probes that test a change of a CNI; the ID is that of its manifest group. It exists only during a change. */
export const CniVerification = defineResource({
  type: "CniVerifications.batuta.altlinux.org",
  namespace: "default",
  schema: CniVerificationSpecSchema,
  writer: "controller",
  permissions: { ...IN_CLUSTER, read: "Operator" },
  access: "readOnly",
});

/** What the latest probes and outcome checks could not test; the ID is the cluster's name. Absent if they all ran. */
export const ClusterProbeStatus = defineResource({
  type: "ClusterProbeStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterProbeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The types of this file, for the catalogue. */
export const VERIFICATION_TYPES = [
  ConfigVerification,
  ClusterCanaries,
  RebootVerification,
  CniVerification,
  ClusterProbeStatus,
] as const;
