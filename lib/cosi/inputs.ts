// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the inputs of a controller. One declaration defines the watches, the reads and the type
 * of the data ("facts") that `plan` receives:
 *
 * ```ts
 * inputs: { sets: many(MachineSet, LABEL_CLUSTER), balancer: one(LoadBalancerStatus) }
 * ```
 *
 * Inputs are values. Use {@linkcode derived} to share one between controllers.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { andThen, type Awaitable } from "../base/awaitable.ts";
import type { CallOptions } from "./plan.ts";
import type { Reader } from "./reader.ts";
import type { Metadata, Resource, ResourceType } from "./resource.ts";
import type { RawResource } from "./state/raw_resource.ts";
import type { StateView } from "./typed.ts";

/** How a changed input maps to the IDs of the primaries to requeue. */
export type MappingRule =
  | { readonly kind: "sameId" }
  | { readonly kind: "byLabel"; readonly label: string }
  | { readonly kind: "bySharedLabel"; readonly label: string }
  | { readonly kind: "byPrimaryLabel"; readonly label: string }
  | { readonly kind: "all" }
  | { readonly kind: "none" };

/** A watched type, and the rule that maps its changes to primaries. */
export interface Mapped<out T extends ResourceType = ResourceType> {
  readonly type: T;
  readonly rule: MappingRule;
  /** Whether the engine keeps the input alive by a finalizer while the primary depends on it. */
  readonly held: boolean;
  /** See {@linkcode expected}. */
  readonly isExpected?: (created: RawResource, output: RawResource) => boolean;
  /** See {@linkcode partitioned}. A resource that does not exist is `undefined`. */
  readonly partsOf?: (resource: RawResource | undefined) => Parts;
}

/** The parts of a resource that many primaries read, by whom their changes concern. */
export interface Parts {
  /** A change concerns every primary. */
  readonly shared?: unknown;
  /** Values by the ID of the one primary that they concern. An ID may have several. */
  readonly own: Iterable<readonly [id: string, value: unknown]>;
}

/** A primary or a collector's observed object, for inputs that need only the ID. */
export interface Identified {
  readonly metadata: Pick<Metadata, "id">;
}

/** A primary of any type. */
export interface Labelled {
  readonly metadata: Pick<Metadata, "id" | "labels">;
}

/** Reads resources of the types `T` and produces a value `V` (a "fact") for a primary `P`. */
export interface Input<
  out T extends ResourceType = ResourceType,
  out V = unknown,
  in P = Labelled,
> {
  readonly mapped: readonly Mapped<T>[];
  readonly read: (primary: P, reader: Reader<ResourceType>) => Awaitable<V>;
}

/** Inputs by the names of their facts. */
export type Inputs<P = never> = Readonly<Record<string, Input<ResourceType, unknown, P>>>;

type FactOf<I extends Inputs[string]> = Awaited<ReturnType<I["read"]>>;

/** The values that `plan` receives. Inputs that are only watched are omitted. */
export type FactsOf<I extends Inputs> = {
  readonly [K in keyof I as FactOf<I[K]> extends undefined ? never : K]: FactOf<I[K]>;
};

/** The resource types that inputs declare. */
export type TypesOf<I extends Inputs> = I[keyof I]["mapped"][number]["type"];

/** Reads the types that inputs declare. */
export type ReaderOf<I extends Inputs> = Reader<TypesOf<I>>;

/** A resource, or `undefined` if it does not exist. */
export type Found<T extends ResourceType> = Resource<T> | undefined;

function waking<T extends ResourceType>(type: T, rule: MappingRule): readonly Mapped<T>[] {
  return [{ type, rule, held: false }];
}

/** The resource with the primary's ID. */
export function one<T extends ResourceType>(type: T): Input<T, Found<T>, Identified> {
  return {
    mapped: waking(type, { kind: "sameId" }),
    read: ({ metadata }, reader) => reader.find(type, metadata.id),
  };
}

/**
 * Like {@linkcode one}, but its creation causes no reconcile if the output with that ID already
 * matches. This saves work after a restart, when ephemeral resources are created again.
 */
export function expected<T extends ResourceType, O extends ResourceType>(
  type: T,
  outputType: O,
  isExpected: (spec: Resource<T>["spec"], output: Resource<O>) => boolean,
): Input<T, Found<T>, Identified> {
  const { mapped, read } = one(type);
  const isSo: Mapped["isExpected"] = (raw, output) =>
    isExpected(raw.decode<T["schema"]>(type.schema), {
      metadata: output.metadata,
      spec: output.decode<O["schema"]>(outputType.schema),
    });
  return { mapped: mapped.map((each) => ({ ...each, isExpected: isSo })), read };
}

/**
 * The resource with the primary's ID, held by a finalizer from before the first `act` or output until
 * the outputs are gone and `finalize` succeeded. When it is torn down, the item is released as if its
 * primary were, unless the controller declares `plansTeardown`.
 */
export function held<T extends ResourceType>(type: T): Input<T, Found<T>> {
  return { ...one(type), mapped: [{ type, rule: { kind: "sameId" }, held: true }] };
}

/** The resource that a label of the primary names. */
export function parent<T extends ResourceType>(type: T, label: string): Input<T, Found<T>> {
  return {
    ...named(type, ({ metadata }: Labelled) => metadata.labels[label]),
    mapped: waking(type, { kind: "byPrimaryLabel", label }),
  };
}

/**
 * Like {@linkcode parent}, but a change requeues only the primaries whose parts of the spec differ.
 * A plan must not wait for a change of anything that `partsOf` leaves out.
 */
export function partitioned<T extends ResourceType>(
  type: T,
  label: string,
  partsOf: (spec: Resource<T>["spec"] | undefined) => Parts,
): Input<T, Found<T>> {
  const { mapped, read } = parent(type, label);
  const ofRaw: Mapped["partsOf"] = (raw) => partsOf(raw?.decode<T["schema"]>(type.schema));
  return { mapped: mapped.map((each) => ({ ...each, partsOf: ofRaw })), read };
}

/** Like {@linkcode one}, but only a change of this part or of the labels causes a reconcile. */
export function narrowed<T extends ResourceType>(
  type: T,
  partOf: (spec: Resource<T>["spec"] | undefined) => unknown,
): Input<T, Found<T>, Identified> {
  const { mapped, read } = one(type);
  const partsOf: Mapped["partsOf"] = (raw) => ({
    shared: partOf(raw?.decode<T["schema"]>(type.schema)),
    own: [],
  });
  return { mapped: mapped.map((each) => ({ ...each, partsOf })), read };
}

/**
 * All resources whose label names the primary, sorted by ID.
 *
 * @param also Further labels that they must have, with these values.
 */
export function many<T extends ResourceType>(
  type: T,
  label: string,
  also: Readonly<Record<string, string>> = {},
): Input<T, readonly Resource<T>[], Identified> {
  return {
    mapped: waking(type, { kind: "byLabel", label }),
    read: ({ metadata }, reader) =>
      reader.list(type, { labels: { [label]: metadata.id, ...also } }),
  };
}

/** Like {@linkcode many}, but only a change of this part or of the labels causes a reconcile. */
export function narrowedMany<T extends ResourceType>(
  type: T,
  label: string,
  partOf: (spec: Resource<T>["spec"] | undefined) => unknown,
): Input<T, readonly Resource<T>[], Identified> {
  const rule = { kind: "byLabel", label } as const;
  return {
    ...many(type, label),
    mapped: narrowed(type, partOf).mapped.map((each) => ({ ...each, rule })),
  };
}

/** All resources that carry a label with the same value as the primary, sorted by ID. */
export function siblings<T extends ResourceType>(
  type: T,
  label: string,
): Input<T, readonly Resource<T>[]> {
  return {
    mapped: waking(type, { kind: "bySharedLabel", label }),
    read: ({ metadata: { labels } }, reader) => {
      const value = labels[label];
      return value === undefined ? [] : reader.list(type, { labels: { [label]: value } });
    },
  };
}

/** All resources of a type. Any change requeues every primary. */
export function every<T extends ResourceType>(type: T): Input<T, readonly Resource<T>[], unknown> {
  return { mapped: waking(type, { kind: "all" }), read: (_primary, reader) => reader.list(type) };
}

/** Like {@linkcode every}, but only a change of this part or of the labels causes a reconcile. */
export function narrowedEvery<T extends ResourceType>(
  type: T,
  partOf: (spec: Resource<T>["spec"] | undefined) => unknown,
): Input<T, readonly Resource<T>[], unknown> {
  const rule = { kind: "all" } as const;
  return {
    ...every(type),
    mapped: narrowed(type, partOf).mapped.map((each) => ({ ...each, rule })),
  };
}

/** The resource whose ID `idOf` reads from the primary. Its changes cause no reconcile. */
export function named<T extends ResourceType, P>(
  type: T,
  idOf: (primary: P) => string | undefined,
): Input<T, Found<T>, P> {
  return {
    mapped: waking(type, { kind: "none" }),
    read: (primary, reader) => {
      const id = idOf(primary);
      return id ? reader.find(type, id) : undefined;
    },
  };
}

/**
 * The resource whose ID `idOf` reads from another input. Only that other input causes a reconcile.
 */
export function follow<S extends ResourceType, T extends ResourceType, V, P>(
  from: Input<S, V, P>,
  type: T,
  idOf: (fact: V) => string | undefined,
): Input<S | T, Found<T>, P> {
  const next = named(type, idOf);
  return {
    mapped: [...from.mapped, ...next.mapped],
    read: (primary, reader) =>
      andThen(from.read(primary, reader), (fact) => next.read(fact, reader)),
  };
}

/** A synchronous value from outside the state, such as the time. It causes no reconcile. */
export function outside<V>(ask: (id: string) => V): Input<never, V, Identified> {
  return { mapped: [], read: ({ metadata }) => ask(metadata.id) };
}

/** By how much the engine's clock has jumped, until that time is confirmed. It causes no reconcile. */
export const CLOCK_JUMP: Input<never, number, unknown> = {
  mapped: [],
  read: (_primary, reader) => reader.clock?.jumpMs?.() ?? 0,
};

/** The first item of a list input, for singleton resources. */
export function first<T extends ResourceType, V, P>(
  { mapped, read }: Input<T, readonly V[], P>,
): Input<T, V | undefined, P> {
  return { mapped, read: (primary, reader) => andThen(read(primary, reader), (all) => all[0]) };
}

/** Computes one fact from several inputs with a pure function. */
export function derived<I extends Inputs<Labelled>, V>(
  inputs: I,
  derive: (facts: FactsOf<I>, primary: Labelled) => V,
): Input<TypesOf<I>, V> {
  return {
    mapped: mappedOf(inputs),
    read: (primary, reader) =>
      andThen(readInputs(inputs, primary, reader), (facts) => derive(facts, primary)),
  };
}

/** Several inputs under one name. */
export function group<I extends Inputs<Labelled>>(inputs: I): Input<TypesOf<I>, FactsOf<I>> {
  return derived(inputs, (facts) => facts);
}

/** The same input, but its changes cause no reconcile. */
export function quiet<T extends ResourceType, V, P>(
  { mapped, read }: Input<T, V, P>,
): Input<T, V, P> {
  return { mapped: mapped.map((each) => ({ ...each, rule: { kind: "none" } })), read };
}

/** An input that is watched but not read. `gather` reads the parts that it needs. */
export function unread<T extends ResourceType>(
  { mapped }: Pick<Input<T>, "mapped">,
): Input<T, undefined, unknown> {
  return { mapped, read: () => undefined };
}

/** Types that `gather` may read. They cause no reconcile and give no fact. */
export function lookup<T extends readonly ResourceType[]>(
  ...types: T
): Input<T[number], undefined, unknown> {
  return unread({ mapped: types.flatMap((type) => waking(type, { kind: "none" })) });
}

/**
 * Types that `plan` reads on demand, because it needs few of many resources. A plan is synchronous,
 * so it sees the state at one moment. Changes cause no reconcile.
 */
export function onDemand(...types: ResourceType[]): Input<ResourceType, StateView, unknown> {
  return {
    mapped: lookup(...types).mapped,
    read: (_primary, { view }) => view ?? Promise.reject(new TypeError("The state is remote")),
  };
}

/** The deduplicated watches that these inputs need. */
export function mappedOf<I extends Inputs>(inputs: I): readonly Mapped<TypesOf<I>>[] {
  const all = Object.values(inputs).flatMap(({ mapped }) => mapped);
  return all.filter((each, index) =>
    index ===
      all.findIndex(({ type, rule, held, isExpected, partsOf }) =>
        type === each.type && held === each.held && isExpected === each.isExpected &&
        partsOf === each.partsOf &&
        isDeepStrictEqual(rule, each.rule)
      )
  );
}

/**
 * Reads all inputs of a primary. All reads start in the same tick, even nested ones, so inputs that
 * share a resource see the same version. Only {@linkcode follow} takes a second step.
 */
export function readInputs<P, I extends Inputs<P>>(
  inputs: I,
  primary: P,
  reader: NoInfer<ReaderOf<I>>,
): Awaitable<FactsOf<I>> {
  // Each input reads only the types that it declares.
  const wide = reader as Reader<ResourceType>;
  const facts: Record<string, unknown> = {};
  let later: Promise<unknown>[] | undefined;
  try {
    for (const name in inputs) {
      const fact = facts[name] = inputs[name]?.read(primary, wide);
      if (fact instanceof Promise) (later ??= []).push(fact.then((value) => facts[name] = value));
    }
  } catch (error) {
    // Await the pending reads too, so that none causes an unhandled rejection.
    later = [Promise.reject(error), ...later ?? []];
  }
  return andThen(later && Promise.all(later), () => facts as FactsOf<I>);
}

/** The options that `gather` receives. */
export interface GatherOptions<I extends Inputs> extends CallOptions {
  /** The declared inputs, which have been read. */
  readonly inputs: FactsOf<I>;
}

/** The options that `act` and `finalize` receive. */
export interface ActOptions<F> extends CallOptions {
  /** The inputs and what `gather` returned in this run. */
  readonly facts: F;
}
