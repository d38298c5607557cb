// SPDX-License-Identifier: AGPL-3.0-or-later

/** The caller and its permissions. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterPermissionsSpecSchema,
  CurrentUserSpecSchema,
  PermissionsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY } from "../permissions.ts";

/** The ID of the only CurrentUser resource. */
export const CURRENT_USER_ID = "current";

/** The caller's identity and role; there is only one. */
export const CurrentUser = defineResource({
  type: "CurrentUsers.omni.sidero.dev",
  namespace: "virtual",
  schema: CurrentUserSpecSchema,
  writer: "server/api/caller_permissions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Identity", jsonPath: "{.identity}" }, {
      name: "Role",
      jsonPath: "{.role}",
    }],
  },
  ephemeral: true,
});

/** The caller's permissions; there is only one. */
export const Permission = defineResource({
  type: "Permissions.omni.sidero.dev",
  namespace: "virtual",
  schema: PermissionsSpecSchema,
  writer: "server/api/caller_permissions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});

/** The caller's permissions on a cluster; the ID is the cluster's name. */
export const ClusterPermission = defineResource({
  type: "ClusterPermissions.omni.sidero.dev",
  namespace: "virtual",
  schema: ClusterPermissionsSpecSchema,
  writer: "server/api/caller_permissions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  ephemeral: true,
});
