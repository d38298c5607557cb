// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the input that was typed into a form, also while its contract loads again. @module */

import { useState } from "react";
import type { Contract, JsonObject } from "../api/replies.ts";
import { changesOf, draftOf, editsOf, inputOf, type ObjectDraft } from "./draft.ts";

/** What the fields start from. */
interface Opened {
  /** The input that the Keeper has. */
  readonly current?: JsonObject | undefined;
  readonly version?: string | undefined;
  readonly state?: JsonObject | undefined;
}

/** The edited fields of each scenario or destiny of a form, with what they started from. */
export type Drafts = ReadonlyMap<
  string,
  { readonly opened: Opened; readonly typed: ObjectDraft["properties"] }
>;

interface TypedInput {
  /** The properties of `InputFields`. */
  readonly fields: { contract: Contract; draft: ObjectDraft; onChange(draft: ObjectDraft): void };
  readonly drafts: Drafts;
  readonly version: string | undefined;
  /** The whole input, or with `current` the changes to it as a JSON merge patch. */
  value(): JsonObject;
  /** The edited fields, each as a whole. */
  edits(): JsonObject;
}

/** `name` is that of the scenario or destiny. Fields that two versions of it share keep their text. */
export function useInput(
  name: string | undefined,
  contract: Contract = {},
  loaded: Opened = {},
  earlier: Drafts = new Map(),
): TypedInput {
  const [drafts, setDrafts] = useState(earlier);
  const { opened = loaded, typed = {} } = drafts.get(name ?? "") ?? {};
  const { current, version, state } = opened;
  const draft = {
    entries: [],
    properties: { ...draftOf(contract, current, state).properties, ...typed },
  };
  const onChange = ({ properties }: ObjectDraft): void => {
    const edited = Object.entries(properties).filter(([key, each]) =>
      each !== draft.properties[key]
    );
    const entry = { opened, typed: { ...typed, ...Object.fromEntries(edited) } };
    setDrafts(new Map(drafts).set(name ?? "", entry));
  };
  return {
    fields: { contract, draft, onChange },
    drafts,
    version,
    value: () => current ? changesOf(contract, draft, current) : inputOf(contract, draft),
    edits: () => editsOf(inputOf(contract, draftOf(contract, current)), inputOf(contract, draft)),
  };
}
