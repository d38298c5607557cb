// SPDX-License-Identifier: AGPL-3.0-or-later

/** The reads of a client under an access policy, for the state service and for answers that are built from them. @module */

import type { Caller } from "../../rpc/grpc/caller.ts";
import type { Kind, Metadata, Ref } from "../resource.ts";
import type { StateCore } from "../state/core.ts";
import type { RawResource } from "../state/raw_resource.ts";
import { notFound } from "../state/rules.ts";
import { inSlices, longLoops } from "../state/slices.ts";
import type { Selection, State } from "../state/state.ts";
import type { AccessPolicy } from "./access_policy.ts";

/** A state, and what decides who may read it. Without a policy, everybody may. */
export interface GuardedState {
  readonly state: StateCore;
  readonly policy?: AccessPolicy | undefined;
}

/** Authorizes a Get, and returns what the caller gets. */
export function getAllowed(
  { state, policy }: GuardedState,
  ref: Ref,
  caller: Caller,
): RawResource | Promise<RawResource> {
  const get = (): RawResource => {
    const resource = (policy?.computed?.(ref, caller) ?? state).peek(ref);
    if (resource === undefined) throw notFound(ref);
    return policy?.adapt?.(resource, caller) ?? resource;
  };
  policy?.check("get", ref, caller);
  const settling = policy?.settle?.(ref.type, ref.id) ?? policy?.load?.(ref);
  if (settling === undefined) return get();
  return settling.then(() => {
    // The resource may have moved to another owner or cluster in the meantime.
    policy?.check("get", ref, caller);
    return get();
  });
}

/** Authorizes a List. The caller gets only the visible resources, as the policy adapts them. */
export async function openList(
  { state, policy }: GuardedState,
  query: Kind & Selection,
  caller: Caller,
): Promise<{
  resources: readonly RawResource[];
  isVisible: ((metadata: Metadata) => boolean) | undefined;
}> {
  policy?.check("list", query, caller);
  const settling = policy?.settle?.(query.type) ?? policy?.load?.(query);
  if (settling !== undefined) await settling;
  // Spread concurrent list requests over several ticks.
  const before = longLoops.pause();
  if (before !== undefined) await before;
  const isVisible = policy?.filterOf?.(query, caller);
  const resources = await (policy?.computed?.(query, caller) ?? state).list(query, query);
  return { resources, isVisible };
}

/** The reads of a state. */
export type StateReader = Pick<State, "get" | "list">;

/** Reads exactly what the caller's own Get and List calls would return, and fails as they would. */
export function readerFor(source: GuardedState, caller: Caller): StateReader {
  return {
    get: async (ref) => await getAllowed(source, ref, caller),
    async list({ namespace, type }, selection) {
      const query = { namespace, type, ...selection };
      const { resources, isVisible } = await openList(source, query, caller);
      const visible = isVisible
        ? await inSlices(resources, ({ metadata }) => isVisible(metadata))
        : resources;
      return visible.map((resource) => source.policy?.adapt?.(resource, caller) ?? resource);
    },
  };
}
