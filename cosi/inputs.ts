// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The inputs of a controller, each declared once: what wakes it, what is read, and the type of the
 * facts that its plan gets, all follow from
 *
 * ```ts
 * inputs: { sets: many(MachineSet, LABEL_CLUSTER), balancer: one(LoadBalancerStatus) }
 * ```
 *
 * Inputs are values: those that several controllers need are made once, with {@linkcode derived}.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { andThen, type Awaitable } from "../base/awaitable.ts";
import type { CallOptions } from "./plan.ts";
import type { Reader } from "./reader.ts";
import type { Metadata, Resource, ResourceType } from "./resource.ts";
import type { RawResource } from "./state/raw_resource.ts";

/** How the IDs of primaries follow from a changed input. */
export type MappingRule =
  | { readonly kind: "sameId" }
  | { readonly kind: "byLabel"; readonly label: string }
  | { readonly kind: "bySharedLabel"; readonly label: string }
  | { readonly kind: "byPrimaryLabel"; readonly label: string }
  | { readonly kind: "all" }
  | { readonly kind: "none" };

/** A type that an input reads, and whom its changes wake: what the engine watches. */
export interface Mapped<out T extends ResourceType = ResourceType> {
  readonly type: T;
  readonly rule: MappingRule;
  /** Whether the engine keeps the input alive by a finalizer while the primary depends on it. */
  readonly held: boolean;
  /** See {@linkcode expected}. */
  readonly isExpected?: (created: RawResource, output: Metadata) => boolean;
}

/** A primary, or what a collector observed, for inputs that need no more than the ID. */
export interface Identified {
  readonly metadata: Pick<Metadata, "id">;
}

/** A primary of any type. */
export interface Labelled {
  readonly metadata: Pick<Metadata, "id" | "labels">;
}

/** Makes a fact `V` about a primary `P` of resources of the types `T`. */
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

/** What a plan gets of its inputs; those that are not read give nothing. */
export type FactsOf<I extends Inputs> = {
  readonly [K in keyof I as FactOf<I[K]> extends undefined ? never : K]: FactOf<I[K]>;
};

/** The resource types that inputs declare. */
export type TypesOf<I extends Inputs> = I[keyof I]["mapped"][number]["type"];

/** Reads the types that inputs declare. */
export type ReaderOf<I extends Inputs> = Reader<TypesOf<I>>;

/** A resource that may not be there. */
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
 * As {@linkcode one}, but its creation wakes nobody where the output with that ID is already what the
 * plan would make of it. What is not stored is created again for every item after each restart.
 */
export function expected<T extends ResourceType>(
  type: T,
  isExpected: (spec: Resource<T>["spec"], output: Metadata) => boolean,
): Input<T, Found<T>, Identified> {
  const { mapped, read } = one(type);
  const isSo: Mapped["isExpected"] = (raw, output) =>
    isExpected(raw.decode<T["schema"]>(type.schema), output);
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

/** All resources of a type, each of whose changes concerns every primary. */
export function every<T extends ResourceType>(type: T): Input<T, readonly Resource<T>[], unknown> {
  return { mapped: waking(type, { kind: "all" }), read: (_primary, reader) => reader.list(type) };
}

/** The resource whose ID stands somewhere in the primary. No index leads back: it wakes nobody. */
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

/** The resource whose ID stands in another input. That input wakes the primary; this one does not. */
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

/** What is not in the state and is known at once, such as the time. It wakes nobody. */
export function outside<V>(ask: (id: string) => V): Input<never, V, Identified> {
  return { mapped: [], read: ({ metadata }) => ask(metadata.id) };
}

/** The first of a list, for what there is only one of. */
export function first<T extends ResourceType, V, P>(
  { mapped, read }: Input<T, readonly V[], P>,
): Input<T, V | undefined, P> {
  return { mapped, read: (primary, reader) => andThen(read(primary, reader), (all) => all[0]) };
}

/** One fact that a pure function makes of several inputs. */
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

/** The same input, whose changes wake nobody. */
export function quiet<T extends ResourceType, V, P>(
  { mapped, read }: Input<T, V, P>,
): Input<T, V, P> {
  return { mapped: mapped.map((each) => ({ ...each, rule: { kind: "none" } })), read };
}

/** An input that wakes the primary and gives no fact: `gather` reads of it what it needs. */
export function unread<T extends ResourceType>(
  { mapped }: Pick<Input<T>, "mapped">,
): Input<T, undefined, unknown> {
  return { mapped, read: () => undefined };
}

/** Types in which `gather` may search; they wake nobody and give no fact. */
export function lookup<T extends readonly ResourceType[]>(
  ...types: T
): Input<T[number], undefined, unknown> {
  return unread({ mapped: types.flatMap((type) => waking(type, { kind: "none" })) });
}

/** What the engine watches for these inputs; what several of them share counts once. */
export function mappedOf<I extends Inputs>(inputs: I): readonly Mapped<TypesOf<I>>[] {
  const all = Object.values(inputs).flatMap(({ mapped }) => mapped);
  return all.filter((each, index) =>
    index ===
      all.findIndex(({ type, rule, held, isExpected }) =>
        type === each.type && held === each.held && isExpected === each.isExpected &&
        isDeepStrictEqual(rule, each.rule)
      )
  );
}

/**
 * Reads all inputs of a primary. The reads begin in one turn, however deep inputs are nested, so that
 * two inputs that share a resource see the same version; only {@linkcode follow} takes a second step.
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
    // Together with the reads that are under way, so that none of them fails unheard.
    later = [Promise.reject(error), ...later ?? []];
  }
  return andThen(later && Promise.all(later), () => facts as FactsOf<I>);
}

/** What `gather` gets besides the primary. */
export interface GatherOptions<I extends Inputs> extends CallOptions {
  /** The declared inputs, which have been read. */
  readonly inputs: FactsOf<I>;
}

/** What `act` and `finalize` get besides the primary. */
export interface ActOptions<F> extends CallOptions {
  /** The inputs and what `gather` returned in this run. */
  readonly facts: F;
}
