// SPDX-License-Identifier: AGPL-3.0-or-later

/** A view of the state that is filtered to the resources that one caller may read. @module */

import { checkNames, withNameLimits } from "../../lib/cosi/remote/request_limits.ts";
import type { Kind, Metadata, Ref } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "../api/authorizer.ts";

/** Caches the caller's permissions, so create a new view for each response. */
export interface FilteredView extends StateView {
  has(metadata: Metadata): boolean;
  /** Returns the resource, or why a Get by this caller would not return it. */
  look(ref: Ref): RawResource | "missing" | "hidden";
}

const NAMESPACES = new Map(CATALOGUE.map(({ type, namespace }) => [type, namespace]));
const LIMITS = withNameLimits();

/** Checks a reference of a request, and fills in the namespace of its type. */
export function readRef({ namespace, type, id }: Ref): Ref {
  checkNames({ namespace, type, id }, LIMITS);
  return { namespace: namespace || (NAMESPACES.get(type) ?? "default"), type, id };
}

/** Creates a view that checks the caller's permissions once per kind. */
export function createFilteredView(
  authorizer: Pick<Authorizer, "readableScope">,
  state: StateView,
  caller: Caller,
): FilteredView {
  const known = new Map<string, ReturnType<Authorizer["readableScope"]>>();
  const shareOf = ({ namespace, type }: Kind) => {
    const key = NAMESPACES.get(type) === namespace ? type : JSON.stringify([namespace, type]);
    const share = known.get(key) ?? authorizer.readableScope(caller, { namespace, type });
    known.set(key, share);
    return share;
  };
  const has = (metadata: Metadata): boolean => {
    const share = shareOf(metadata);
    return share === "all" || share !== "nothing" && share.has(metadata);
  };
  const look: FilteredView["look"] = (ref) => {
    const share = shareOf(ref);
    if (share === "nothing" || share !== "all" && !share.mayName(ref.id)) return "hidden";
    const stored = state.peek(ref);
    return stored === undefined ? "missing" : has(stored.metadata) ? stored : "hidden";
  };
  return {
    has,
    look,
    peek: (ref) => typeof look(ref) === "string" ? undefined : state.peek(ref),
    snapshot: (...query) => state.snapshot(...query).filter(({ metadata }) => has(metadata)),
  };
}
