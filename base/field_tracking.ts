// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records which top-level fields of an object are read, and compares two objects by those fields.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";

/** A bit mask of the fields of one {@linkcode FieldIndex}. */
export type FieldMask = number;

/** All fields, including those that are added later. */
const ALL_FIELDS: FieldMask = -1;

/** With more bits, a mask would no longer be a small integer. */
const MAX_FIELDS = 30;

const TARGET = Symbol("target");

/** Assigns a bit to each field name when it is first read. */
export class FieldIndex {
  readonly #bits = new Map<string, FieldMask>();

  /** The mask of one field, or of all fields if no bit is left. */
  maskOf(field: string): FieldMask {
    let bit = this.#bits.get(field);
    if (bit === undefined && this.#bits.size < MAX_FIELDS) {
      this.#bits.set(field, bit = 1 << this.#bits.size);
    }
    return bit ?? ALL_FIELDS;
  }

  /** Whether two objects have deeply equal values in the masked fields. */
  isEqual(mask: FieldMask, a: object, b: object): boolean {
    if (mask === 0 || a === b) return true;
    if (mask === ALL_FIELDS) return isDeepStrictEqual(a, b);
    for (const [field, bit] of this.#bits) {
      if ((mask & bit) === 0) continue;
      const [left, right] = [Reflect.get(a, field), Reflect.get(b, field)];
      if (left !== right && !isDeepStrictEqual(left, right)) return false;
    }
    return true;
  }
}

/** Records the reads of any number of immutable objects in one mask. */
export class FieldTracker implements ProxyHandler<object> {
  mask: FieldMask = 0;
  readonly #index: FieldIndex;
  readonly #nested: Readonly<Record<string, FieldTracker>> | undefined;

  /** @param nested The trackers of fields whose own fields are recorded separately. */
  constructor(index: FieldIndex, nested?: Readonly<Record<string, FieldTracker>>) {
    this.#index = index;
    this.#nested = nested;
  }

  /** A view of the object that records its reads. */
  track<T extends object>(target: T): T {
    return new Proxy<T>(target, this);
  }

  get(target: object, field: string | symbol): unknown {
    if (field === TARGET) {
      this.mask = ALL_FIELDS;
      return target;
    }
    const value = Reflect.get(target, field);
    const nested = typeof value === "object" ? this.#nested?.[field as string] : undefined;
    if (nested !== undefined) return nested.track(value);
    this.#record(field);
    return value;
  }

  has(target: object, field: string | symbol): boolean {
    this.#record(field);
    return field in target;
  }

  getOwnPropertyDescriptor(target: object, field: string | symbol): PropertyDescriptor | undefined {
    this.#record(field);
    return Reflect.getOwnPropertyDescriptor(target, field);
  }

  ownKeys(target: object): (string | symbol)[] {
    this.mask = ALL_FIELDS;
    return Reflect.ownKeys(target);
  }

  #record(field: string | symbol): void {
    if (this.mask !== ALL_FIELDS && typeof field === "string") {
      this.mask |= this.#index.maskOf(field);
    }
  }
}

/**
 * The object behind a tracked view, which then counts as read completely; any other object as it
 * is. Use it to store a spec or metadata beyond one reconcile, or as the key of a cache.
 */
export function untracked<T extends object>(value: T): T {
  return Reflect.get(value, TARGET) as T | undefined ?? value;
}
