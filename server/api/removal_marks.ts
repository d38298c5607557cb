// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps clients from writing what allows a wipe, or from carrying it over to another removal. @module */

import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { REMOVAL_ANNOTATIONS } from "../../resources/cluster/node_removal.ts";

/** Gives a MachineSetNode the stored marks of its removal while that goes on, and otherwise none. */
export function withStoredRemovalMarks(draft: ResourceDraft, state: StateView): ResourceDraft {
  const { metadata, protoSpec, yamlSpec } = draft;
  if (metadata.type !== MachineSetNode.type) return draft;
  const stored = state.peek(metadata)?.metadata;
  const goesOn = stored?.phase === "tearingDown" && metadata.phase === "tearingDown";
  const isMark = ([key]: [string, string]): boolean => REMOVAL_ANNOTATIONS.includes(key);
  const annotations = Object.fromEntries([
    ...Object.entries(metadata.annotations).filter((entry) => !isMark(entry)),
    ...goesOn ? Object.entries(stored.annotations).filter(isMark) : [],
  ]);
  return { metadata: { ...metadata, annotations }, protoSpec, yamlSpec };
}
