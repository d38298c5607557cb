// SPDX-License-Identifier: AGPL-3.0-or-later

/** Loads the scenarios of a service or an incarnation, and keeps the input that was typed for each. @module */

import { useMemo, useState } from "react";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { path } from "../../core/hooks/shell.ts";
import { withQuery } from "../api/client.ts";
import type { Contract, JsonObject, Listing, Scenario } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { changesOf, draftOf, inputOf, type ObjectDraft } from "./draft.ts";

/** The properties of `InputFields`, and the input that they currently give. */
interface InputState {
  readonly fields: { contract: Contract; draft: ObjectDraft; onChange(draft: ObjectDraft): void };
  value(): JsonObject;
}

/** `reusable_input` has the values of an incarnation for `converge`. */
type Scenarios = Listing<Scenario> & { readonly reusable_input?: JsonObject };

const NO_FIELDS: Contract = {};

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

/** With `current`, the input that the Keeper has, the form gives only the changes to it. */
export function useInput(
  contract = NO_FIELDS,
  current?: JsonObject,
  state?: JsonObject,
): InputState {
  const [edited, setEdited] = useState(new Map<Contract, ObjectDraft>());
  const initial = useMemo(() => draftOf(contract, current, state), [contract]);
  const draft = edited.get(contract) ?? initial;
  return {
    fields: { contract, draft, onChange: (next) => setEdited(new Map(edited).set(contract, next)) },
    value: () => current ? changesOf(contract, draft, current) : inputOf(contract, draft),
  };
}
