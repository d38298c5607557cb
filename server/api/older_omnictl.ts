// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports API version 2 to `omnictl` before 1.11, which refuses a server with any other version.
 *
 * The client sends neither its release nor its API version. But its user agent has the version of
 * grpc-go, and the client's source required 1.83.2 before 1.11 was released.
 *
 * @module
 */

import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { draftOf, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../lib/lang/version.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { SysVersion } from "../../resources/system/server.ts";
import { headerOf } from "./browsers.ts";

const FIRST_GRPC_OF_API_3 = "1.83.2";

/** The generation of Omni's client library that a caller uses; undefined for any other client. */
export function omniClientOf(caller: Caller): "before1.11" | "from1.11" | undefined {
  const grpc = /grpc-go\/(\S+)/.exec(headerOf(caller, "user-agent") ?? "")?.[1];
  if (grpc === undefined) return undefined;
  return isLowerVersion(grpc, FIRST_GRPC_OF_API_3) ? "before1.11" : "from1.11";
}

/** Creates the policy hook that computes the SysVersion for an older client. */
export function createOlderVersion(state: StateView): NonNullable<AccessPolicy["computed"]> {
  return ({ type }, caller) => {
    if (type !== SysVersion.type) return undefined;
    const current = peekResource(state, SysVersion, "current");
    if (omniClientOf(caller) !== "before1.11" || !current) return undefined;
    const { metadata, protoSpec } = draftOf(SysVersion, current.metadata, {
      spec: {
        ...current.spec,
        backendVersion: current.spec.backendVersion.replace(/^[^+]*/, "v1.10.4"),
        backendApiVersion: Math.min(current.spec.backendApiVersion, 2),
      },
    });
    return createState({ store: openMemoryStore() }, [new RawResource(metadata, protoSpec)]);
  };
}
