// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines collectors: controllers whose input is a stream of observations from an external system
 * instead of a resource type.
 *
 * @module
 */

import { type Controller, DEFAULT_CONCURRENCY } from "./controller.ts";
import { type FactsOf, type Identified, type Inputs, mappedOf } from "./inputs.ts";
import type { CallOptions, Plan } from "./plan.ts";
import type { ResourceType } from "./resource.ts";
import type { Observation } from "./observation.ts";
import type { CollectingController } from "./engine/declaration.ts";

/** The declaration of a collector. */
export interface Collector<I extends Inputs, O extends ResourceType, V> {
  /** Unique. It is stored as the owner of outputs, so a rename needs a migration. */
  readonly name: string;
  /** The inputs to read before each plan. The observed ID acts as the primary's ID. */
  readonly inputs?: I;
  readonly output: O;
  readonly concurrency?: number;
  /** Opens the stream of observations. If it ends or fails, the engine reopens it with backoff. */
  readonly observe: (options: CallOptions) => AsyncIterable<Observation<V>>;
  /** Computes the desired output from the last observed value of an ID. Pure. */
  readonly plan: (
    observed: { readonly id: string; readonly value: V },
    facts: FactsOf<I>,
  ) => Plan<O>;
}

/** Declares a collector. */
export function defineCollector<
  O extends ResourceType,
  V,
  I extends Inputs<Identified> = Record<never, never>,
>(declaration: Collector<I, O, V>): Controller {
  return {
    ...declaration,
    shape: "collector",
    inputs: declaration.inputs ?? {},
    mapped: mappedOf(declaration.inputs ?? {}),
    output: { type: declaration.output, primaryLabel: undefined },
    concurrency: declaration.concurrency ?? DEFAULT_CONCURRENCY,
  } as CollectingController;
}
