// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The hooks through which the server adds authorization, filtering and auditing to the COSI gRPC
 * service.
 *
 * @module
 */

import type { Caller } from "../../rpc/grpc/caller.ts";
import type { Change, Kind, Metadata, Ref } from "../resource.ts";
import type { StateCore } from "../state/core.ts";
import type { ResourceDraft, Selection } from "../state/state.ts";
import type { RawResource } from "../state/raw_resource.ts";

/** The operation that a client requests. */
export type AccessVerb = "get" | "list" | "watch" | "create" | "update" | "teardown" | "destroy";

/** The target of a request: one resource, or all resources of a kind. */
export interface AccessTarget extends Kind {
  readonly id?: string | undefined;
}

/** Decides what clients may do. */
export interface AccessPolicy {
  /** Throws a `CodedError` for the client if the request is not allowed. */
  check(verb: AccessVerb, target: AccessTarget, caller: Caller, draft?: ResourceDraft): void;
  /** Asynchronous work that must finish before a write is checked. Usually none. */
  prepare?(
    verb: "create" | "update",
    draft: ResourceDraft,
    caller: Caller,
  ): Promise<void> | undefined;
  /** Returns the draft to store for an accepted write. By default, the draft that was sent. */
  complete?(draft: ResourceDraft, caller: Caller): ResourceDraft;
  /** Asynchronous work that must finish before a type is read. Usually none. */
  settle?(type: string, id?: string): Promise<void> | undefined;
  /** Brings the selected resources into the state, for a kind that is only kept on request. */
  load?(query: AccessTarget & Selection): Promise<void> | undefined;
  /** Filters the resources that an authorized caller sees. By default, all are visible. */
  filterOf?(kind: Kind, caller: Caller): ((metadata: Metadata) => boolean) | undefined;
  /** What a caller gets or lists in place of a stored resource. Watches see the stored one. */
  adapt?(resource: RawResource, caller: Caller): RawResource;
  /** A different state to read, for a kind that is computed for each caller. */
  computed?(target: AccessTarget, caller: Caller): StateCore | undefined;
  /**
   * Called before an authorized change. The returned function is called after the change succeeds.
   */
  record?(
    verb: Change["verb"],
    ref: Ref,
    caller: Caller,
    draft?: ResourceDraft,
  ): (() => void) | undefined;
}
