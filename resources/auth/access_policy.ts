// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The AccessPolicy resource, which gives users roles and Kubernetes groups on specific clusters.
 *
 * @module
 */

import { defineResource } from "../../lib/cosi/resource.ts";
import { AccessPolicySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { fulfilled, readBy } from "../field_policy.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** The ID of the only access policy. */
export const ACCESS_POLICY_ID = "access-policy";

const READER = readBy("access/permissions/cluster_permissions.ts");

/** Roles and Kubernetes groups of users on specific clusters; there is only one. */
export const AccessPolicy = defineResource({
  type: "AccessPolicies.omni.sidero.dev",
  namespace: "default",
  schema: AccessPolicySpecSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writable(AccessPolicySpecSchema, {
    reader: READER,
    fields: {
      userGroups: READER,
      clusterGroups: READER,
      rules: READER,
      tests: fulfilled("a policy is written only when its tests pass"),
    },
  }),
});
