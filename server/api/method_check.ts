// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that an authenticated caller may call a gRPC method or request an HTTP path. @module */

import { isCredentialMethod, refuseBearer } from "../../access/permissions/bearer_limits.ts";
import { lacksRole } from "../../access/permissions/cluster_permissions.ts";
import { isProviderMethod } from "../../access/permissions/methods.ts";
import type { Principal } from "../../access/permissions/principal.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { localPartOf } from "../../resources/auth/names.ts";
import { type Role, satisfies } from "../../resources/auth/roles.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";

/** Throws `permissionDenied` unless the principal has the role, or is a provider that may call it. */
export function checkMethod(principal: Principal, { path, metadata }: Caller, wanted: Role): void {
  const action = `call ${path.slice(path.lastIndexOf("/") + 1)}`;
  if (principal.kind !== "provider") {
    if (!satisfies(principal.role, wanted)) throw lacksRole(action, wanted, principal);
    if (principal.bearer && isCredentialMethod(path)) refuseBearer(principal, action);
  } else if (!isProviderMethod(path)) {
    throw new CodedError(
      "permissionDenied",
      `Cannot ${action}: infrastructure providers are not allowed to do this`,
    );
  } else if (metadata.getAll("providerid").some((id) => id !== localPartOf(principal.identity))) {
    throw new CodedError(
      "permissionDenied",
      `Cannot ${action}: the key belongs to the provider "${localPartOf(principal.identity)}", ` +
        "but the caller sent another provider ID",
    );
  }
}
