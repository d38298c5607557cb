// SPDX-License-Identifier: AGPL-3.0-or-later

/** Maps a change of a resource to the controller items that must be reconciled. @module */

import { isDeepStrictEqual } from "node:util";
import type { Kind, Metadata } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import { sameRecord } from "../state/same_record.ts";
import type { StateEvent } from "../state/state.ts";
import type { OutputDeclaration } from "./declaration.ts";
import type { Mapped, Parts } from "../inputs.ts";

/** Why an item is queued: a resource of a kind has changed, or one of the other events. */
export type Cause = Kind | "resync" | "retry" | "external";

/** Ways to queue items: by ID, or by a lookup in the label index of the primaries. */
export interface Requeuer {
  /** Queues an item. `later` gives it low priority. */
  item(id: string, later?: boolean): void;
  /** Queues the item only if its primary exists. A primary that is created later queues itself. */
  concerned(id: string): void;
  /** Queues all primaries that have the label with this value. */
  labelled(label: string, value: string): void;
  everything(): void;
  /**
   * The metadata of the controller's output with this ID, if the state supports synchronous reads.
   */
  outputOf(id: string): RawResource | undefined;
}

/**
 * Whether a change can affect a plan. Controllers add and remove finalizers often; on a running
 * resource, such a change does not matter to other controllers.
 */
export function canAffectPlan(event: StateEvent): boolean {
  return comparisonOf(event).canAffectPlan;
}

/** How the versions in an event differ. */
interface Comparison {
  readonly event: StateEvent;
  readonly canAffectPlan: boolean;
  readonly concerned: Map<PartsOf, string[] | undefined>;
}

type PartsOf = NonNullable<Mapped["partsOf"]>;

/** All controllers get an event before the next one, and many of them share an input. */
let latest: Comparison | undefined;

function comparisonOf(event: StateEvent): Comparison {
  if (latest?.event !== event) {
    latest = { event, canAffectPlan: changesMoreThanFinalizers(event), concerned: new Map() };
  }
  return latest;
}

function changesMoreThanFinalizers({ type, resource, old }: StateEvent): boolean {
  if (type !== "updated" || old === undefined) return true;
  const { metadata: after } = resource;
  const { metadata: before } = old;
  if (after.phase !== "running" || before.phase !== "running") return true;
  return !resource.hasSpecOf(old) ||
    after.owner !== before.owner || !sameRecord(after.labels, before.labels) ||
    !sameRecord(after.annotations, before.annotations);
}

/** Queues the items that a changed input affects, for both its new and its old version. */
export function requeueForInput(
  input: Mapped,
  event: StateEvent,
  wakes: Requeuer,
): void {
  const { type, resource, old } = event;
  if (type === "created" && input.isExpected !== undefined) {
    const output = wakes.outputOf(resource.metadata.id);
    if (output !== undefined && input.isExpected(resource, output)) return;
  }
  const { rule, partsOf } = input;
  const concerned = partsOf && rule.kind !== "none" ? findConcerned(partsOf, event) : undefined;
  if (concerned !== undefined) return concerned.forEach((id) => wakes.concerned(id));
  requeueForVersion(input, resource.metadata, wakes);
  // The old version maps to different items only if the label has changed.
  if (old === undefined || rule.kind !== "byLabel" && rule.kind !== "bySharedLabel") return;
  if (old.metadata.labels[rule.label] === resource.metadata.labels[rule.label]) return;
  requeueForVersion(input, old.metadata, wakes);
}

/** The primaries whose own parts have changed; `undefined` if the change concerns all. */
function findConcerned(partsOf: PartsOf, event: StateEvent): string[] | undefined {
  const { concerned } = comparisonOf(event);
  if (!concerned.has(partsOf)) concerned.set(partsOf, compareParts(partsOf, event));
  return concerned.get(partsOf);
}

function compareParts(
  partsOf: PartsOf,
  { type, resource, old }: StateEvent,
): string[] | undefined {
  if (type === "updated" && old === undefined) return undefined;
  // A resource with other labels may belong to another primary.
  if (old && !sameRecord(old.metadata.labels, resource.metadata.labels)) return undefined;
  const before = partsOf(type === "destroyed" ? resource : old);
  const after = partsOf(type === "destroyed" ? undefined : resource);
  if (!isDeepStrictEqual(before.shared, after.shared)) return undefined;
  const byId = ({ own }: Parts) => Map.groupBy(own, ([id]) => id);
  const [earlier, later] = [byId(before), byId(after)];
  return [...new Set([...earlier.keys(), ...later.keys()])]
    .filter((id) => !isDeepStrictEqual(earlier.get(id), later.get(id)));
}

function requeueForVersion(
  { rule, held }: Mapped,
  { id, labels }: Metadata,
  wakes: Requeuer,
): void {
  switch (rule.kind) {
    case "sameId":
      // A finalizer may be left on the input of a primary that is gone.
      return held ? wakes.item(id) : wakes.concerned(id);
    case "byLabel":
    case "bySharedLabel": {
      const value = labels[rule.label];
      if (value === undefined) return;
      return rule.kind === "byLabel" ? wakes.concerned(value) : wakes.labelled(rule.label, value);
    }
    case "byPrimaryLabel":
      return wakes.labelled(rule.label, id);
    case "all":
      return wakes.everything();
    case "none":
      return;
  }
}

/**
 * The item that a changed output belongs to, if the change needs a reconcile. The controller's own
 * writes need none; a teardown, a removed finalizer and a deletion do.
 */
export function itemOfOutput(
  { primaryLabel }: OutputDeclaration,
  name: string,
  { type, resource }: StateEvent,
): string | undefined {
  const { metadata } = resource;
  if (type !== "destroyed" && metadata.phase === "running") return undefined;
  return itemOf(primaryLabel, name, resource);
}

/** The item that created an output; `undefined` when the controller does not own the output. */
export function itemOf(
  primaryLabel: string | undefined,
  name: string,
  { metadata }: RawResource,
): string | undefined {
  if (metadata.owner !== name) return undefined;
  return primaryLabel === undefined ? metadata.id : metadata.labels[primaryLabel];
}
