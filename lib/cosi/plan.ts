// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The results that the `plan` function of a controller can return.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError, type ErrorCode } from "../base/errors.ts";
import type { Reason } from "../base/reason.ts";
import type { Ref, ResourceType } from "./resource.ts";

/** The desired content of an output, without the metadata that the engine adds. */
export interface Desired<T extends ResourceType> {
  /** The whole spec: a field that is left out gets its default, not its stored value. */
  readonly spec: MessageInitShape<T["schema"]>;
  /** All labels; one that is stored but not named here is removed. */
  readonly labels?: Readonly<Record<string, string>>;
  /** All annotations; one that is stored but not named here is removed. */
  readonly annotations?: Readonly<Record<string, string>>;
}

/**
 * The controller cannot continue yet, and existing outputs are kept. The reason is shown to users.
 */
export interface Wait {
  readonly kind: "wait";
  readonly reason: Reason;
  /** Requeues the item after this many milliseconds, even if no input changes. */
  readonly retryAfterMs?: number;
  /** Adds the finalizers as a write does, so that a teardown is planned even without an output. */
  readonly keepsPrimary?: true;
}

/** The outputs must not exist; the effect is undone. */
export interface Destroy {
  readonly kind: "destroy";
  readonly reason: string;
  /** Requeues a running primary after this many milliseconds, even if no input changes. */
  readonly retryAfterMs?: number;
}

interface WriteOptions<A> {
  /** The action to perform before the outputs are written; absent if nothing has to change. */
  readonly action?: A;
  /** What the item still waits for although its outputs can be written; shown to users. */
  readonly waiting?: Reason;
  /** The resources that cause the wait, such as an invalid config patch. */
  readonly blockers?: readonly Ref[];
  /** Requeues the item after this many milliseconds, even if no input changes. */
  readonly retryAfterMs?: number;
}

/** The output must exist with this content. */
export interface Write<T extends ResourceType, A = never> extends Desired<T>, WriteOptions<A> {
  readonly kind: "write";
  /** For an output with a second writer: the item is planned again if it has another version. */
  readonly expectedVersion?: number;
}

/** Exactly these outputs must exist, by ID. Other outputs of the same primary are deleted. */
export interface WriteMany<T extends ResourceType, A = never> extends WriteOptions<A> {
  readonly kind: "write";
  readonly outputs: ReadonlyMap<string, Desired<T>>;
}

/** The decision of a controller with one output for each primary. */
export type Plan<T extends ResourceType, A = never> = Write<T, A> | Wait | Destroy;

/** The decision of a controller with any number of outputs for each primary. */
export type PlanMany<T extends ResourceType, A = never> = WriteMany<T, A> | Wait | Destroy;

/** Makes a {@linkcode Wait}. */
export function wait(
  reason: Reason,
  options: { readonly retryAfterMs?: number } = {},
): Wait {
  return { kind: "wait", reason, ...options };
}

/**
 * A failure that a retry cannot fix: the engine tries again only after an input of the item
 * changed.
 */
export class TerminalError extends Error {
  override readonly name = "TerminalError";
}

/** A resource changed after it was read. The engine retries at once, and reports no failure. */
export class StaleRead extends Error {
  override readonly name = "StaleRead";
}

/** A failed action whose cause has its own reason code. The engine shows the reason and retries. */
export class BlockedError extends CodedError {
  constructor(readonly reason: Reason, options?: ErrorOptions) {
    super("unavailable", reason.message, options);
  }
}

/**
 * A failure that usually ends by itself while the item's inputs keep changing, as in a reboot. These
 * changes do not cut its backoff short, and the engine adds the advice only once the failure persists.
 */
export class TransientError extends CodedError {
  constructor(code: ErrorCode, message: string, readonly advice: string, options?: ErrorOptions) {
    super(code, message, options);
  }
}

/** Options of a call to an external system. */
export interface CallOptions {
  /** Aborts when the call takes too long or the engine stops. */
  readonly signal: AbortSignal;
}
