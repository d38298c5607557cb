// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources with which a rollout tests changes that take effect later. @module */

import { defineResource } from "../../cosi/resource.ts";
import {
  ClusterCanariesSpecSchema,
  ConfigVerificationSpecSchema,
} from "../../proto/gen/batuta/verification_pb.ts";
import { OF_CLUSTER, OF_MACHINE } from "../permissions.ts";

/**
 * The probes and the canary reboot that test a machine's configuration change; the ID is the
 * machine's UUID. It exists only during a change that takes effect later.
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
