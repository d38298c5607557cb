// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The API for declaring a controller: its inputs and outputs as data, and its decisions as a pure
 * `plan` function.
 *
 * There are three kinds. A transform has `inputs` and `plan`. An effect adds `act` and `finalize`.
 * A collector is driven by observations of an external system. The engine in `lib/cosi/engine/` handles
 * queues, finalizers, retries and writes. Inputs are declared with `lib/cosi/inputs.ts`.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CollectingController, DerivingController } from "./engine/declaration.ts";
import {
  type ActOptions,
  type FactsOf,
  type GatherOptions,
  type Inputs,
  mappedOf,
  type TypesOf,
} from "./inputs.ts";
import type { Plan, PlanMany, Wait } from "./plan.ts";
import type { Reader } from "./reader.ts";
import type { Resource, ResourceType } from "./resource.ts";

interface Declaration<
  P extends ResourceType,
  I extends Inputs,
  F,
> {
  /** Unique. It is stored as owner and finalizer, so a rename needs a migration. */
  readonly name: string;
  /** The reconciled type: each of its resources (a "primary") is one work item. */
  readonly primary: P;
  /** The inputs to read before each plan, by name. A change to an input requeues the primary. */
  readonly inputs?: I;
  /** The number of concurrent reconciles, 16 by default. Use 1 if the items share state. */
  readonly concurrency?: number;
  /** The debounce delay during a burst of changes, in ms. It reduces the writes of each output. */
  readonly debounceMs?: number;
  /**
   * Whether a finalizer keeps the primary until its outputs are deleted; true by default. False
   * suits a cheap status that may briefly outlive its primary, and is not allowed with `act`.
   */
  readonly keepsPrimary?: boolean;
  /**
   * Whether `plan` also runs while the primary or a held input is tearing down; false by default.
   * `write` and `wait` then keep the outputs and the finalizer, and `destroy` releases them.
   */
  readonly plansTeardown?: boolean;
  /**
   * With `plansTeardown`: whether work may also start after the teardown has begun, when no finalizer
   * can be added; false by default. Another controller must keep the primary meanwhile.
   */
  readonly joinsTeardown?: boolean;
  /**
   * Whether stored items are reconciled at once after a start, also while the initial resync of
   * other controllers is postponed. Needed if a restart invalidates the output, undoes `act`, or
   * changes an input that comes from the server's config file. True by default only for ephemeral
   * outputs.
   */
  readonly isEager?: boolean;
  /**
   * Whether `act` and `finalize` also run while the store refuses writes; false by default. Only for
   * calls that change no machine or cluster, because their inputs may not be durable then.
   */
  readonly actsWhileReadOnly?: boolean;
  /**
   * Called at startup. Calls `wake` for each item whose `outside` inputs change, until the signal
   * aborts.
   */
  readonly listen?: (wake: (id: string) => void, signal: AbortSignal) => void;
  /** Bounds one call of `act` or `finalize`, in milliseconds; five minutes by default. */
  readonly actTimeoutMs?: number;
  /**
   * Reads data that inputs cannot declare: a multi-step lookup or an external call. A missing
   * resource is a result, not an error.
   */
  readonly gather?: (
    primary: Resource<P>,
    reader: Reader<P | TypesOf<I>>,
    options: GatherOptions<I>,
  ) => Promise<F>;
  /**
   * Undoes `act`, after the outputs are deleted. Idempotent. A returned {@linkcode Wait} keeps the
   * finalizer and is shown to users.
   */
  readonly finalize?: (
    primary: Resource<P>,
    options: ActOptions<FactsOf<I> & F>,
  ) => Promise<void | Wait>;
}

/** A controller with one output for each primary. */
export interface OneToOne<
  P extends ResourceType,
  I extends Inputs,
  O extends ResourceType,
  F,
  A,
> extends Declaration<P, I, F> {
  readonly output: O;
  readonly outputs?: never;
  /** The ID of the output; the primary's own when absent. */
  readonly outputId?: (primary: Resource<P>) => string;
  /** Computes the desired output. Pure: no I/O, clock or randomness. Never throws on user input. */
  readonly plan: (primary: Resource<P>, facts: FactsOf<I> & F) => Plan<O, A>;
  /**
   * Performs the planned action. Idempotent. Returned fields override those in the plan's spec:
   * they are values from an external system, which later plans copy from the output.
   */
  readonly act?: (
    primary: Resource<P>,
    action: A,
    options: ActOptions<FactsOf<I> & F>,
  ) => Promise<void | Partial<MessageInitShape<O["schema"]>>>;
}

/** A controller with any number of outputs for each primary. */
export interface OneToMany<
  P extends ResourceType,
  I extends Inputs,
  O extends ResourceType,
  F,
  A,
> extends Declaration<P, I, F> {
  readonly outputs: O;
  readonly output?: never;
  readonly outputId?: never;
  /**
   * The label that the engine puts on every output, with the primary's ID as its value, to find them
   * again; {@linkcode PRIMARY_LABEL} by default.
   */
  readonly primaryLabel?: string;
  /**
   * Computes the desired outputs. Pure: no I/O, clock or randomness. Never throws on user input.
   */
  readonly plan: (primary: Resource<P>, facts: FactsOf<I> & F) => PlanMany<O, A>;
  /** Performs the planned action. Idempotent. */
  readonly act?: (
    primary: Resource<P>,
    action: A,
    options: ActOptions<FactsOf<I> & F>,
  ) => Promise<void>;
}

/** The label that links an output to its primary. It is stored, so a change needs a migration. */
export const PRIMARY_LABEL = "batuta.altlinux.org/primary";

/** A declared controller; it holds no state, so that one declaration may be started many times. */
export type Controller = DerivingController | CollectingController;

/** The default number of concurrent reconciles of a controller. */
export const DEFAULT_CONCURRENCY = 16;
const ACT_TIMEOUT_MS = 300_000;

/** Declares a transform, or an effect when there is `act` or `finalize`. */
export function defineController<
  P extends ResourceType,
  O extends ResourceType,
  F extends object,
  A,
  I extends Inputs<Resource<P>> = Record<never, never>,
>(declaration: OneToOne<P, I, O, F, A> | OneToMany<P, I, O, F, A>): Controller {
  const { output, outputId, outputs, primaryLabel, inputs, ...rest } = declaration as
    & Omit<OneToOne<P, I, O, F, A>, "output">
    & { output?: O; outputs?: O; primaryLabel?: string };
  const type = output ?? outputs;
  if (type === undefined) throw new TypeError(`Controller "${rest.name}" declares no output`);
  const stamped = outputs !== undefined || outputId !== undefined;
  const effect = rest.act !== undefined || rest.finalize !== undefined;
  if (effect && rest.keepsPrimary === false) {
    throw new TypeError(
      `Controller "${rest.name}" must keep its primary: keepsPrimary cannot be false with act or finalize`,
    );
  }
  return {
    ...rest,
    inputs: inputs ?? {},
    ...(outputId === undefined ? {} : { outputId }),
    shape: effect ? "effect" : "transform",
    mapped: mappedOf(inputs ?? {}),
    output: { type, primaryLabel: stamped ? primaryLabel ?? PRIMARY_LABEL : undefined },
    concurrency: rest.concurrency ?? DEFAULT_CONCURRENCY,
    keepsPrimary: rest.keepsPrimary ?? true,
    plansTeardown: rest.plansTeardown ?? false,
    isEager: rest.isEager ?? type.ephemeral,
    actTimeoutMs: rest.actTimeoutMs ?? ACT_TIMEOUT_MS,
  } as DerivingController;
}
