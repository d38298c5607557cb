// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reconciles one item of a transform or an effect: reads the inputs, plans, acts and writes.
 *
 * The order is part of the contract: finalizers are added before `act`, and `act` runs before the
 * outputs are written. On deletion, the outputs are removed before `finalize`, and the finalizers
 * last.
 *
 * @module
 */

import type { Awaitable } from "../../base/awaitable.ts";
import { CodedError } from "../../base/errors.ts";
import type { Reason } from "../../base/reason.ts";
import {
  type Desired,
  type Plan,
  type PlanMany,
  StaleRead,
  type Wait,
  type Write,
  type WriteMany,
} from "../plan.ts";
import type { Reader } from "../reader.ts";
import { readInputs } from "../inputs.ts";
import { EngineReason } from "../reasons.ts";
import type { Ref, Resource, ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { State } from "../state/state.ts";
import { decoded, findRaw } from "../typed.ts";
import { Deadline } from "./deadline.ts";
import type { DerivingController } from "./declaration.ts";
import { BrokenInvariant } from "./failures.ts";
import type { Outputs, StoredOutputs } from "./outputs.ts";
import { countReads } from "./state_reader.ts";
import type { StateWriter } from "./state_writer.ts";
import type { TimerQueue } from "../../base/timers.ts";
import type { Tracer } from "./tracing.ts";

/** The result of a reconcile that did not fail. */
export interface ItemResult {
  /** Why the item has not reached its desired state; absent when it has. */
  readonly waiting?: Reason;
  /** Why the plan creates no output for this item. */
  readonly declined?: string;
  /** The resources that block the item, if they are known. */
  readonly blockers?: readonly Ref[];
  readonly retryAfterMs?: number;
  /** How many resources the reconcile has read. */
  readonly reads?: number;
}

/**
 * How long changes wait after a reconcile, in ms. An item that reads all machines of a large cluster
 * would otherwise run at each step of each of them, which makes a rollout quadratic.
 */
export function throttleMsOf({ reads = 0 }: ItemResult): number {
  return reads < 500 ? 0 : Math.min(Math.round(reads / 4), 5_000);
}

/** The dependencies of an {@linkcode Item}. */
export interface ItemOptions {
  readonly controller: DerivingController;
  readonly state: State;
  readonly reader: Reader<ResourceType>;
  readonly writer: StateWriter;
  readonly outputs: Outputs;
  readonly timers: TimerQueue;
  readonly tracer: Tracer;
  readonly onRead: () => void;
  /** Called when a call to an external system starts for an item. */
  readonly onCall: (id: string, call: "act" | "finalize", waiting?: Reason) => void;
}

type AnyPlan = Plan<ResourceType, unknown> | PlanMany<ResourceType, unknown>;
type AnyWrite = Write<ResourceType, unknown> | WriteMany<ResourceType, unknown>;

const DONE: ItemResult = {};
const NONE: ReadonlySet<string> = new Set();

/** Reconciles the items of one controller. */
export class Item {
  readonly #options: ItemOptions;

  constructor(options: ItemOptions) {
    this.#options = options;
  }

  /** Moves one item toward its desired state. */
  async reconcile(id: string, signal: AbortSignal): Promise<ItemResult> {
    const { controller, timers } = this.#options;
    const deadline = new Deadline({ timers, timeoutMs: controller.actTimeoutMs, signal });
    try {
      const run = new Run(this.#options, id, deadline);
      return { ...await run.reconcile(), reads: run.reads };
    } finally {
      deadline.release();
    }
  }
}

/** One reconcile of one item. */
class Run {
  readonly #options: ItemOptions;
  readonly #id: string;
  readonly #deadline: Deadline;
  reads = 0;

  constructor(options: ItemOptions, id: string, deadline: Deadline) {
    this.#options = options;
    this.#id = id;
    this.#deadline = deadline;
  }

  async reconcile(): Promise<ItemResult> {
    const { controller } = this.#options;
    const raw = await this.#find(controller.primary);
    if (raw === undefined) return await this.#sweep();
    const primary = decoded(controller.primary, raw);
    const isHeld = raw.metadata.finalizers.includes(controller.name);
    const inputs = controller.mapped.some(({ held }) => held) ? await this.#heldInputs() : [];
    const isJoining = controller.joinsTeardown === true && raw.metadata.phase === "tearingDown";
    if ([raw, ...inputs].some(({ metadata }) => metadata.phase === "tearingDown")) {
      // Without the finalizer, the primary may be deleted at any moment, so no new work starts.
      const mayPlan = controller.plansTeardown && (isHeld || isJoining || !controller.keepsPrimary);
      if (!mayPlan) return await this.#release(raw, primary);
    }
    const facts = await this.#gather(primary);
    const plan = this.#plan(primary, facts);
    switch (plan.kind) {
      case "wait":
        if (plan.keepsPrimary) await this.#hold([...inputs, raw]);
        return waitingFor(plan);
      case "destroy": {
        const result = await this.#release(raw, primary);
        if (result.waiting !== undefined || raw.metadata.phase !== "running") return result;
        const { reason: declined, retryAfterMs } = plan;
        return retryAfterMs === undefined ? { declined } : { declined, retryAfterMs };
      }
      case "write":
        await this.#hold(controller.keepsPrimary && !isJoining ? [...inputs, raw] : inputs);
        return await this.#write(primary, facts, plan);
    }
  }

  /** Removes the outputs and finalizers of a deleted primary. */
  async #sweep(): Promise<ItemResult> {
    const { outputs } = this.#options;
    const remaining = await outputs.removeAll(this.#id);
    if (remaining.length > 0) return blockedBy(remaining);
    await this.#letGoInputs();
    return DONE;
  }

  async #release(raw: RawResource, primary: Resource<ResourceType>): Promise<ItemResult> {
    const { controller, outputs, writer } = this.#options;
    const remaining = await outputs.removeAll(this.#id);
    if (remaining.length > 0) return blockedBy(remaining);
    // Without the finalizer, `act` has never run, so there is nothing to undo.
    const mustFinalize = raw.metadata.finalizers.includes(controller.name);
    if (mustFinalize && controller.finalize !== undefined) {
      // Read the inputs after the deletion, so that `finalize` never sees the output on any
      // attempt.
      const facts = await this.#gather(primary);
      const { signal } = this.#deadline;
      const wait = await this.#call(
        "finalize",
        async () => await controller.finalize?.(primary, { facts, signal }),
      );
      if (wait !== undefined) return waitingFor(wait);
    }
    await this.#letGoInputs();
    if (mustFinalize) await writer.removeFinalizer(raw);
    return DONE;
  }

  async #write(
    primary: Resource<ResourceType>,
    facts: unknown,
    plan: AnyWrite,
  ): Promise<ItemResult> {
    const { controller, outputs } = this.#options;
    const desired = this.#desired(primary, plan);
    const stored = await outputs.of(this.#id);
    requireExpectedVersion(plan, stored);
    const remaining = await outputs.clear(stored, desired);
    const blocked = remaining.length === 0
      ? NONE
      : new Set(remaining.map(({ metadata }) => metadata.id));
    let observed: Record<string, unknown> | undefined;
    if (plan.action !== undefined) {
      if (controller.act === undefined) {
        throw new BrokenInvariant(`Controller "${controller.name}" plans an action but has no act`);
      }
      // Do not act while a desired output is still being deleted: the two would be inconsistent.
      if ([...desired.keys()].some((id) => blocked.has(id))) return blockedBy(remaining);
      const { signal } = this.#deadline;
      const result = await this.#call(
        "act",
        async () => await controller.act?.(primary, plan.action, { facts, signal }),
        plan.waiting,
      );
      observed = result as Record<string, unknown> | undefined;
    }
    await this.#writeAll(desired, stored, blocked, observed);
    if (remaining.length > 0) return blockedBy(remaining);
    const { waiting, blockers, retryAfterMs } = plan;
    return {
      ...(blockers === undefined ? {} : { blockers }),
      ...(waiting === undefined ? {} : { waiting }),
      ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    };
  }

  async #writeAll(
    desired: ReadonlyMap<string, Desired<ResourceType>>,
    stored: StoredOutputs,
    blocked: ReadonlySet<string>,
    observed: Record<string, unknown> | undefined,
  ): Promise<void> {
    for (const [id, output] of desired) {
      if (blocked.has(id)) continue;
      await this.#options.outputs.write(
        this.#id,
        id,
        observed === undefined ? output : { ...output, spec: { ...output.spec, ...observed } },
        stored.get(id),
      );
    }
  }

  #desired(
    primary: Resource<ResourceType>,
    plan: AnyWrite,
  ): ReadonlyMap<string, Desired<ResourceType>> {
    if ("outputs" in plan) return plan.outputs;
    const { controller } = this.#options;
    const id = controller.outputId === undefined ? this.#id : controller.outputId(primary);
    return new Map([[id, plan]]);
  }

  /** Traces and reports a call to an external system. */
  #call<T>(name: "act" | "finalize", call: () => Promise<T>, waiting?: Reason): Promise<T> {
    const { controller, state, tracer, onCall } = this.#options;
    // Intent is stored before the call. Users cannot pause or lock meanwhile either.
    const refusal = controller.actsWhileReadOnly ? undefined : state.writability?.refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    onCall(this.#id, name, waiting);
    return tracer.span(name, { controller: controller.name, id: this.#id }, call);
  }

  async #gather(primary: Resource<ResourceType>): Promise<object> {
    const { controller } = this.#options;
    const reader = countReads(this.#options.reader, (count) => this.reads += count);
    const deadline = this.#deadline;
    const inputs = await readInputs(controller.inputs, primary, reader);
    if (controller.gather === undefined) return inputs;
    // The signal is created lazily, because most controllers do not use it.
    const options = {
      inputs,
      get signal() {
        return deadline.signal;
      },
    };
    const gathered = await controller.gather(primary, reader, options);
    return gathered === undefined ? inputs : { ...inputs, ...gathered };
  }

  #plan(primary: Resource<ResourceType>, facts: unknown): AnyPlan {
    const { controller } = this.#options;
    try {
      return controller.plan(primary, facts);
    } catch (cause) {
      throw new BrokenInvariant(`Plan of controller "${controller.name}" threw an error`, {
        cause,
      });
    }
  }

  /**
   * Adds the controller's finalizer, so that these resources outlive the action and the outputs.
   */
  async #hold(resources: readonly RawResource[]): Promise<void> {
    const { controller, writer } = this.#options;
    for (const resource of resources) {
      const { phase, finalizers } = resource.metadata;
      if (phase !== "running" || finalizers.includes(controller.name)) continue;
      await writer.addFinalizer(resource);
    }
  }

  async #letGoInputs(): Promise<void> {
    for (const input of await this.#heldInputs()) {
      await this.#options.writer.removeFinalizer(input);
    }
  }

  async #heldInputs(): Promise<readonly RawResource[]> {
    const inputs: RawResource[] = [];
    for (const { type, held } of this.#options.controller.mapped) {
      if (!held) continue;
      const input = await this.#find(type);
      if (input !== undefined) inputs.push(input);
    }
    return inputs;
  }

  #find(type: ResourceType): Awaitable<RawResource | undefined> {
    const { state, onRead } = this.#options;
    onRead();
    return findRaw(state, { namespace: type.namespace, type: type.type, id: this.#id });
  }
}

function waitingFor({ reason, retryAfterMs }: Wait): ItemResult {
  return { waiting: reason, ...(retryAfterMs === undefined ? {} : { retryAfterMs }) };
}

/** The result of an item whose outputs still have finalizers. */
export function blockedBy(remaining: readonly RawResource[]): ItemResult {
  const [first] = remaining;
  if (first === undefined) {
    throw new CodedError("internal", "Cannot report the blocking outputs: the list is empty");
  }
  const { type, id } = first.metadata;
  return {
    waiting: EngineReason.WaitingForFinalizers(type, id, remaining.length - 1),
    blockers: remaining.map(({ metadata: { namespace, type, id } }) => ({ namespace, type, id })),
  };
}

function requireExpectedVersion(plan: AnyWrite, stored: StoredOutputs): void {
  if ("outputs" in plan || plan.expectedVersion === undefined) return;
  if (stored.values().some(({ metadata }) => metadata.version === plan.expectedVersion)) return;
  throw new StaleRead("Cannot write: the output changed since it was read");
}
