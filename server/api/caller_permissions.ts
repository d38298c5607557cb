// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes, for each request, the virtual resources that describe the caller's identity and
 * permissions.
 *
 * @module
 */

import type { AccessPolicy, AccessTarget } from "../../lib/cosi/remote/access_policy.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, draftOf, newMetadata, type StateView } from "../../lib/cosi/typed.ts";
import {
  ClusterPermission,
  CURRENT_USER_ID,
  CurrentUser,
  Permission,
} from "../../resources/auth/current_user.ts";
import { type Role, satisfies } from "../../resources/auth/roles.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "./authorizer.ts";

/** The role required for each permission field. Unlisted fields require Operator. */
const NEEDS: Readonly<Record<string, Role>> = {
  canReadClusters: "Reader",
  canReadMachines: "Reader",
  canReadMachineLogs: "Reader",
  canReadKernelArgs: "Reader",
  canDownloadKubeconfig: "Reader",
  canDownloadTalosconfig: "Reader",
  canReadAuditLog: "Auditor",
  canManageUsers: "Admin",
  canManageBackupStore: "Admin",
};

const TYPES: ReadonlySet<string> = new Set([
  CurrentUser.type,
  Permission.type,
  ClusterPermission.type,
]);

function made<T extends ResourceType>(type: T, id: string, spec: Content<T>["spec"]): RawResource {
  const { metadata, protoSpec } = draftOf(type, { ...newMetadata(type, id), version: 1 }, { spec });
  return new RawResource(metadata, protoSpec);
}

function permissionsOf(type: ResourceType, id: string, role: Role): RawResource {
  const flags = type.schema.fields.map((
    { localName },
  ) => [localName, satisfies(role, NEEDS[localName] ?? "Operator")]);
  return made(type, id, Object.fromEntries(flags));
}

/**
 * Creates the policy hook that computes the CurrentUser, Permission and ClusterPermission
 * resources.
 */
export function createCallerPermissions(
  authorizer: Authorizer,
  state: StateView,
): NonNullable<AccessPolicy["computed"]> {
  const compute = ({ type, id }: AccessTarget, caller: Caller): RawResource[] => {
    const principal = authorizer.principalOf(caller);
    const roleOn = (cluster?: string): Role => authorizer.permissionsOn(principal, cluster).role;
    const { identity, userId } = principal;
    if (type === CurrentUser.type) {
      return [made(CurrentUser, CURRENT_USER_ID, { identity, userId, role: roleOn() })];
    }
    if (type === Permission.type) return [permissionsOf(Permission, "permissions", roleOn())];
    const names = id !== undefined
      ? [id]
      : state.snapshot(Cluster).map(({ metadata }) => metadata.id)
        .filter((name) => satisfies(roleOn(name), "Reader"));
    return names.map((name) => permissionsOf(ClusterPermission, name, roleOn(name)));
  };
  return (target, caller) => {
    // No role describes the permissions of anonymous callers on a public port.
    if (!TYPES.has(target.type) || authorizer.mode === "exposed") return undefined;
    authorizer.endOnPermissionChange(caller);
    return createState({ store: openMemoryStore() }, compute(target, caller));
  };
}
