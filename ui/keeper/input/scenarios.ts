// SPDX-License-Identifier: AGPL-3.0-or-later

/** Loads the scenarios of a service or an incarnation. @module */

import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { path } from "../../core/hooks/shell.ts";
import { withQuery } from "../api/client.ts";
import type { JsonObject, Listing, Scenario } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";

/** `reusable_input` has the values of an incarnation for `converge`. */
type Scenarios = Listing<Scenario> & { readonly reusable_input?: JsonObject };

/** Loads once, because a form must not change while it is filled in. */
export function useScenarios(
  of: "services" | "incarnations",
  name: string | undefined,
  ref?: string,
): Remote<Scenarios> {
  const route = name ? withQuery(path`/${of}/${name}/scenarios`, { ref }) : undefined;
  return mapRemote(useQuery<Scenarios>(route, false), (listing) => ({
    ...listing,
    items: listing.items.filter(({ kind }) => kind !== "destroy"),
  }));
}

/** Returns the named scenario, else `converge`, else the first that does not create. */
export function chooseScenario(all: readonly Scenario[], wanted: string): Scenario | undefined {
  return all.find(({ name }) => name === wanted) ?? all.find(({ name }) => name === "converge") ??
    all.find(({ kind }) => kind === "operation") ?? all[0];
}
