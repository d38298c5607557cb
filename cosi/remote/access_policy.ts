// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the service of a state asks of the program that serves it. @module */

import type { Caller } from "../../rpc/grpc/caller.ts";
import type { Change, Kind, Metadata, Ref } from "../resource.ts";
import type { StateCore } from "../state/core.ts";
import type { ResourceDraft } from "../state/state.ts";

/** What a client wants to do. */
export type AccessVerb = "get" | "list" | "watch" | "create" | "update" | "teardown" | "destroy";

/** What it is wanted of: one resource, or all of a kind. */
export interface AccessTarget extends Kind {
  readonly id?: string | undefined;
}

/** Decides what clients may do. */
export interface AccessPolicy {
  /** Throws the `CodedError` that the client gets when it may not. */
  check(verb: AccessVerb, target: AccessTarget, caller: Caller, draft?: ResourceDraft): void;
  /** What a write has to wait for before it can be checked; nothing as a rule. */
  prepare?(
    verb: "create" | "update",
    draft: ResourceDraft,
    caller: Caller,
  ): Promise<void> | undefined;
  /** What a read of a type has to wait for; nothing as a rule. */
  settle?(type: string, id?: string): Promise<void> | undefined;
  /** Which resources of a kind a caller sees that has passed the check; all as a rule. */
  filterOf?(kind: Kind, caller: Caller): ((metadata: Metadata) => boolean) | undefined;
  /** A state to read instead, for a kind that is made for each caller. */
  computed?(target: AccessTarget, caller: Caller): StateCore | undefined;
  /** Is asked before a change that has passed the check; what it returns is called once that is made. */
  record?(
    verb: Change["verb"],
    ref: Ref,
    caller: Caller,
    draft?: ResourceDraft,
  ): (() => void) | undefined;
}
