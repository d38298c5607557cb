// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves a machine's Talos resources, read-only and limited to the types of its Talos version.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import type { Kind } from "../../lib/cosi/resource.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { findMachineKind, MACHINE_NAMESPACES, RESOURCE_DEFINITION } from "../resources/kinds.ts";
import { rolesOfCall } from "./access.ts";

/** Serves the resources of a boot. Sensitive resources require the admin role. */
export function stateService(boot: Boot, roles: ReadonlySet<string>): Service {
  return createStateService(boot.resources.state, {
    policy: {
      check(verb, kind, caller) {
        if (verb !== "get" && verb !== "list" && verb !== "watch") {
          throw new CodedError("permissionDenied", "write access denied");
        }
        checkKind(boot, rolesOfCall(roles, caller), kind);
      },
    },
  });
}

function checkKind(boot: Boot, roles: ReadonlySet<string>, { namespace, type }: Kind): void {
  if (!MACHINE_NAMESPACES.has(namespace)) {
    throw new CodedError("permissionDenied", `namespace "${namespace}" is not supported`);
  }
  if (type === RESOURCE_DEFINITION) return;
  const kind = findMachineKind(type, boot.version);
  if (kind === undefined) {
    throw new CodedError("permissionDenied", `resource type "${type}" is not supported`);
  }
  if (kind.sensitive && !roles.has("os:admin")) {
    throw new CodedError("permissionDenied", "not authorized");
  }
}
