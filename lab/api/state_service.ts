// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves a machine's Talos resources, read-only and limited to the types of its Talos version.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import type { Kind } from "../../lib/cosi/resource.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { findMachineKind, MACHINE_NAMESPACES, RESOURCE_DEFINITION } from "../resources/kinds.ts";
import { redactsResources } from "../versions.ts";
import { rolesOfCall } from "./access.ts";

/**
 * Serves the resources of a boot. Sensitive resources require the admin role, or a request for
 * redaction. The emulator grants that request without redacting, so it hides no leak.
 */
export function stateService(boot: Boot, roles: ReadonlySet<string>): Service {
  return createStateService(boot.resources.state, {
    policy: {
      check(verb, kind, caller) {
        if (verb !== "get" && verb !== "list" && verb !== "watch") {
          throw new CodedError("permissionDenied", "write access denied");
        }
        checkKind(boot, rolesOfCall(roles, caller), kind, caller);
      },
    },
  });
}

function checkKind(
  boot: Boot,
  roles: ReadonlySet<string>,
  { namespace, type }: Kind,
  { metadata }: Caller,
): void {
  if (!MACHINE_NAMESPACES.has(namespace)) {
    throw new CodedError("permissionDenied", `namespace "${namespace}" is not supported`);
  }
  if (type === RESOURCE_DEFINITION) return;
  const kind = findMachineKind(type, boot.version);
  if (kind === undefined) {
    throw new CodedError("permissionDenied", `resource type "${type}" is not supported`);
  }
  const mode = redactsResources(boot.version) ? metadata.get("x-talos-dev-redact") : undefined;
  if (!kind.sensitive || kind.redactable && (mode === "accept" || mode === "enforce")) return;
  if (mode === "enforce") {
    throw new CodedError(
      "permissionDenied",
      `resource type "${type}" is sensitive and cannot be redacted`,
    );
  }
  if (!roles.has("os:admin")) throw new CodedError("permissionDenied", "not authorized");
}
