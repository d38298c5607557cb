// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The read set of a reconcile: its queries, their results, and the fields that it used.
 *
 * A plan is a function of what it reads. If every query still finds the same resources with the same
 * values in those fields, the plan would be the same. The check reads the state and not the events,
 * so it also covers inputs that trigger nothing, and does not depend on the delay of a watch.
 *
 * @module
 */

import { andThen, type Awaitable } from "../../base/awaitable.ts";
import { FieldIndex, type FieldMask, FieldTracker } from "../../base/field_tracking.ts";
import type { ListOptions } from "../reader.ts";
import { refOf, type Resource, type ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import { onlyEquality } from "../state/selection.ts";
import type { State } from "../state/state.ts";
import { findRaw, selectionOf, type StateView } from "../typed.ts";

type Parts<T> = Readonly<Record<"spec" | "metadata" | "labels" | "annotations", T>>;

/** An ID, or the options of a list. */
type Query = string | ListOptions;
type Found = RawResource | undefined | readonly RawResource[];

interface Read extends Parts<FieldMask> {
  readonly type: ResourceType;
  readonly query: Query;
  found: Found;
}

/** A computed value, and the fields of it that were used. */
interface Computation {
  readonly compute: () => Awaitable<object>;
  readonly value: object;
  readonly fields: FieldIndex;
  readonly tracker: FieldTracker;
}

/** The reads of a finished reconcile. */
export interface ReadSet {
  readonly reads: readonly Read[];
  readonly computations: readonly Computation[];
}

const INDEXES = new WeakMap<ResourceType, Parts<FieldIndex>>();

function indexesOf(type: ResourceType): Parts<FieldIndex> {
  let indexes = INDEXES.get(type);
  if (indexes === undefined) {
    indexes = {
      spec: new FieldIndex(),
      metadata: new FieldIndex(),
      labels: new FieldIndex(),
      annotations: new FieldIndex(),
    };
    INDEXES.set(type, indexes);
  }
  return indexes;
}

function trackersOf(type: ResourceType): Parts<FieldTracker> {
  const indexes = indexesOf(type);
  const labels = new FieldTracker(indexes.labels);
  const annotations = new FieldTracker(indexes.annotations);
  const metadata = new FieldTracker(indexes.metadata, { labels, annotations });
  return { spec: new FieldTracker(indexes.spec), metadata, labels, annotations };
}

/** One query of a running reconcile. */
class TrackedRead {
  #trackers: Parts<FieldTracker> | undefined;

  constructor(readonly type: ResourceType, readonly query: Query, readonly found: Found) {}

  /** Decodes a resource that the query found. */
  decode<T extends ResourceType>(type: T, raw: RawResource): Resource<T> {
    const { metadata, spec } = this.#trackers ??= trackersOf(type);
    return {
      metadata: metadata.track(raw.metadata),
      spec: spec.track(raw.decode<T["schema"]>(type.schema)),
    };
  }

  finish(): Read {
    const trackers = this.#trackers;
    return {
      type: this.type,
      query: this.query,
      found: this.found,
      spec: trackers?.spec.mask ?? 0,
      metadata: trackers?.metadata.mask ?? 0,
      labels: trackers?.labels.mask ?? 0,
      annotations: trackers?.annotations.mask ?? 0,
    };
  }
}

/** Collects the read set of a running reconcile. */
export class ReadRecorder {
  readonly #reads: TrackedRead[] = [];
  readonly #computations: Computation[] = [];
  /** Shared inputs read the same resource several times. */
  readonly #latest = new Map<ResourceType, TrackedRead>();
  #isComplete = true;

  /** Records a query and its result. */
  add(type: ResourceType, query: Query, found: Found): TrackedRead {
    const latest = this.#latest.get(type);
    if (latest?.query === query && latest.found === found) return latest;
    const read = new TrackedRead(type, query, found);
    this.#reads.push(read);
    this.#latest.set(type, read);
    return read;
  }

  /** Records a value that is computed from the state alone, without the reads behind it. */
  compute<V extends object>(fields: FieldIndex, compute: () => Awaitable<V>): Awaitable<V> {
    return andThen(compute(), (value) => {
      const tracker = new FieldTracker(fields);
      this.#computations.push({ compute, value, fields, tracker });
      return tracker.track(value);
    });
  }

  /** Notes that the result depends on more than the recorded reads. */
  invalidate(): void {
    this.#isComplete = false;
  }

  /** The read set, unless it was invalidated. */
  finish(): ReadSet | undefined {
    if (!this.#isComplete) return undefined;
    return { reads: this.#reads.map((read) => read.finish()), computations: this.#computations };
  }
}

/** Lists resources. A query without an index scans the state in time slices. */
export function listRaw(
  state: State & Partial<StateView>,
  type: ResourceType,
  { labels = {}, terms }: ListOptions,
): Awaitable<readonly RawResource[]> {
  const selection = selectionOf(labels, terms);
  return onlyEquality(selection) && state.snapshot?.(type, selection) ||
    state.list(type, selection);
}

/** Whether all reads would give the same values again. */
export async function isCurrent({ reads, computations }: ReadSet, state: State): Promise<boolean> {
  for (const read of reads) {
    const { type, query } = read;
    const result = typeof query === "string"
      ? findRaw(state, refOf(type, query))
      : listRaw(state, type, query);
    const found = result instanceof Promise ? await result : result;
    if (found === read.found) continue;
    const [before, after] = [listOf(read.found), listOf(found)];
    if (before.length !== after.length) return false;
    if (!before.every((raw, at) => isEquivalent(read, raw, after[at]))) return false;
    read.found = found;
  }
  for (const { compute, value, fields, tracker: { mask } } of computations) {
    if (mask !== 0 && !fields.isEqual(mask, value, await compute())) return false;
  }
  return true;
}

function listOf(found: Found): readonly RawResource[] {
  return found === undefined ? [] : "metadata" in found ? [found] : found;
}

function isEquivalent(read: Read, before: RawResource, after: RawResource | undefined): boolean {
  if (before === after) return true;
  if (after === undefined) return false;
  const { schema } = read.type;
  const { spec, metadata, labels, annotations } = indexesOf(read.type);
  const [a, b] = [before.metadata, after.metadata];
  // The engine itself reads the phase.
  return a.id === b.id && a.phase === b.phase && metadata.isEqual(read.metadata, a, b) &&
    labels.isEqual(read.labels, a.labels, b.labels) &&
    annotations.isEqual(read.annotations, a.annotations, b.annotations) &&
    (read.spec === 0 || before.hasSpecOf(after) ||
      spec.isEqual(read.spec, before.decode(schema), after.decode(schema)));
}
