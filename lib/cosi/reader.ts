// SPDX-License-Identifier: AGPL-3.0-or-later

/** The typed interface through which a controller reads its input resources. @module */

import type { Awaitable } from "../base/awaitable.ts";
import type { Clock } from "../base/clock.ts";
import type { Resource, ResourceType } from "./resource.ts";
import type { LabelTerm } from "./state/label_query.ts";
import type { StateView } from "./typed.ts";

/** Which resources {@linkcode Reader.list} returns. */
export interface ListOptions {
  /** Labels that must have exactly these values; answered from an index. */
  readonly labels?: Readonly<Record<string, string>>;
  /** Further conditions, all of which must hold. */
  readonly terms?: readonly LabelTerm[];
}

declare const readable: unique symbol;

/**
 * Reads only the declared inputs of a controller; an undeclared type does not compile. The
 * in-process state returns results synchronously, and other states return promises.
 */
export interface Reader<in T extends ResourceType> {
  /** Makes the interface contravariant: a reader of more types can replace a reader of fewer. */
  readonly [readable]?: (type: T) => void;
  /** Synchronous access to the same types, if the state is in this process. */
  readonly view?: StateView;
  /** The engine's clock; absent outside a controller. */
  readonly clock?: Pick<Clock, "jumpMs"> | undefined;
  /** The resource, or `undefined` when there is none. */
  find<U extends T>(type: U, id: string): Awaitable<Resource<U> | undefined>;
  /** The resource; throws `notFound` when there is none. */
  get<U extends T>(type: U, id: string): Promise<Resource<U>>;
  /** All resources of the type that match, sorted by ID. */
  list<U extends T>(type: U, options?: ListOptions): Awaitable<readonly Resource<U>[]>;
}
