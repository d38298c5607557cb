// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Who may do what: the one gate of the API port.
 *
 * Every gRPC call and every HTTP request is admitted before its handler runs. A handler that touches
 * resources then asks for each of them, with the very object that was admitted: who a caller is needs
 * to be found out only once a call. What is written is judged afterwards, by `content_checks.ts`.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { AccessTarget, AccessVerb } from "../../cosi/remote/service.ts";
import type { ResourceType } from "../../cosi/resource.ts";
import {
  TALOS_MIRROR_NAMESPACE,
  TALOS_MIRROR_TYPES_NAMESPACE,
} from "../../resources/namespaces.ts";
import { isWrite } from "../../resources/rules.ts";
import type { Caller } from "../../rpc/grpc/caller.ts";
import type { CallContext } from "../../rpc/grpc/service.ts";
import type { HttpRequest } from "../../rpc/http1/routes.ts";
import { isRemovable } from "./removals.ts";

/** Decides on callers. It refuses by throwing `unauthenticated` or `permissionDenied`. */
export interface Gate {
  /** Lets a caller to the method or the page at its path. */
  admit(caller: CallContext | HttpRequest): void | Promise<void>;
  /** Lets an admitted caller do this to resources. It cannot wait: a write follows in the same turn. */
  allow(caller: Caller, verb: AccessVerb, target: AccessTarget): void;
}

/** Namespaces in which only the server writes, whatever the type. */
const READ_ONLY_NAMESPACES: ReadonlySet<string> = new Set([
  "meta",
  TALOS_MIRROR_NAMESPACE,
  TALOS_MIRROR_TYPES_NAMESPACE,
]);

/** Whether a verb leaves the state as it is. */
export function isRead(verb: AccessVerb): verb is "get" | "list" | "watch" {
  return verb === "get" || verb === "list" || verb === "watch";
}

/**
 * Creates the gate of a catalogue; types outside it are the clients' own and open to them.
 *
 * Calls are not authenticated, so all callers are alike: it keeps in what nobody may see and keeps out
 * what only the server and its controllers write.
 */
export function createGate(types: readonly ResourceType[]): Gate {
  const accesses = new Map(types.map(({ type, access }) => [type, access]));
  const isAvailable = (verb: AccessVerb, target: AccessTarget): boolean => {
    const access = accesses.get(target.type);
    if (isRead(verb)) return access !== "hidden";
    if (!isWrite({ verb }) && isRemovable(target)) return true;
    if (READ_ONLY_NAMESPACES.has(target.namespace)) return false;
    return access === undefined || typeof access === "object";
  };
  return {
    admit: () => {},
    allow(_caller, verb, target) {
      if (isAvailable(verb, target)) return;
      const message = `Cannot ${verb} ${target.type}: not available over the API`;
      throw new CodedError("permissionDenied", message);
    },
  };
}
