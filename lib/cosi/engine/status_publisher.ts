// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes each controller's inputs, outputs and waits as resources.
 *
 * These resources are the only way for a remote client to learn why a resource has not reached its
 * desired state. A wait is published after a short delay, so that brief waits never appear. A
 * declined item is not published: a healthy machine has a dozen, and none of them waits.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { redactParameters } from "../../base/redact.ts";
import type {
  ControllerSpecSchema,
  ControllerWaitSpecSchema,
} from "../../../proto/gen/batuta/engine_pb.ts";
import type { Controller } from "../controller.ts";
import type { Desired } from "../plan.ts";
import type { Kind, ResourceType } from "../resource.ts";
import { findRaw } from "../typed.ts";
import type { RunShared } from "./controller_run.ts";
import { Outputs } from "./outputs.ts";
import { ReconcilerRun } from "./reconciler.ts";
import { StateWriter } from "./state_writer.ts";
import type { Subscription } from "./subscriptions.ts";
import type { ItemWait } from "./waits.ts";

/** The resource types that the engine publishes, and the labels of the waits. */
export interface StatusTypes {
  readonly controllers: ResourceType<typeof ControllerSpecSchema>;
  readonly waits: ResourceType<typeof ControllerWaitSpecSchema>;
  readonly itemTypeLabel: string;
  readonly itemIdLabel: string;
  /** A label of every wait. */
  readonly openLabel: string;
}

/** Waits that end within this time are not shown. */
const SETTLE_MS = 200;
/** In a burst of waits, reconciles are slower, and publishing every wait would add to the load. */
const BURST = { waits: 100, settleMs: 10_000 };

const CONCURRENCY = 8;
/** The queue key of the sweep for old waits. No ID or name can equal it. */
const SWEEP = "\0";

/** Writes the resources that describe the controllers and their waits. */
export class StatusPublisher {
  readonly name = "engine.StatusPublisher";
  readonly subscriptions: readonly Subscription[] = [];
  readonly #types: StatusTypes;
  readonly #shared: RunShared;
  readonly #controllers: readonly Controller[];
  readonly #run: ReconcilerRun;
  readonly #waits: Outputs;
  readonly #writer: StateWriter;
  #dirty = new Set<string>();
  /** The keys of waits that may have been written. */
  readonly #shown = new Set<string>();

  constructor(types: StatusTypes, controllers: readonly Controller[], shared: RunShared) {
    this.#types = types;
    this.#shared = shared;
    this.#controllers = controllers;
    const { state, metrics } = shared;
    const { name } = this;
    const onWrite = (): void => metrics.countWrite(name);
    const onRead = (): void => metrics.countRead(name);
    this.#writer = new StateWriter({ state, name, onWrite });
    this.#waits = new Outputs({
      state,
      writer: this.#writer,
      name,
      declaration: { type: types.waits, primaryLabel: undefined },
      onRead,
    });
    const reconcile = (key: string): Promise<void> => this.#publish(key);
    this.#run = new ReconcilerRun({ name, concurrency: CONCURRENCY, reconcile }, shared);
  }

  /** Publishing does not count as work of the controllers. */
  get isIdle(): boolean {
    return true;
  }

  /** Whether a resource is queued or being written. */
  get isWriting(): boolean {
    return !this.#run.isIdle;
  }

  /** Called when the wait of an item starts, changes or ends. */
  onWaitChanged(key: string): void {
    if (this.#dirty.size === 0) this.#shared.timers.after(SETTLE_MS, () => this.#flush());
    this.#dirty.add(key);
  }

  start(): void {
    this.#run.add([SWEEP, ...this.#controllers.map(({ name }) => `\0${name}`)]);
    this.#run.start();
  }

  resync(): Promise<void> {
    return Promise.resolve();
  }

  async stop(): Promise<void> {
    await this.#run.stop();
  }

  #flush(): void {
    const keys = this.#dirty;
    this.#dirty = new Set();
    const { clock } = this.#shared;
    const isBurst = keys.size > BURST.waits;
    for (const key of keys) {
      const wait = this.#findOpen(key);
      if (wait === undefined && !this.#shown.has(key)) continue;
      const ageMs = clock.nowMs() - (wait?.sinceMs ?? -Infinity);
      if (isBurst && ageMs < BURST.settleMs) this.onWaitChanged(key);
      else this.#run.add([key]);
    }
  }

  #findOpen(key: string): ItemWait | undefined {
    const wait = this.#shared.waits.get(key);
    return wait?.state === "declined" ? undefined : wait;
  }

  #publish(key: string): Promise<void> {
    if (key === SWEEP) return this.#sweep();
    return key.startsWith("\0") ? this.#publishController(key.slice(1)) : this.#publishWait(key);
  }

  /** Queues the waits that a previous engine has published, so that stale ones are deleted. */
  async #sweep(): Promise<void> {
    for (const { metadata } of await this.#shared.state.list(this.#types.waits)) {
      this.#run.add([metadata.id]);
    }
  }

  async #publishWait(key: string): Promise<void> {
    const wait = this.#findOpen(key);
    if (wait !== undefined) this.#shown.add(key);
    const stored = await this.#waits.of(key);
    const desired = new Set(wait === undefined ? [] : [key]);
    const remaining = await this.#waits.clear(stored, desired);
    if (remaining.length > 0) return;
    if (wait === undefined) return void this.#shown.delete(key);
    await this.#waits.write(
      key,
      key,
      waitResource(wait, this.#types),
      stored.get(key),
    );
  }

  async #publishController(name: string): Promise<void> {
    const controller = this.#controllers.find((each) => each.name === name);
    if (controller === undefined) return;
    const { controllers: type } = this.#types;
    const ref = { namespace: type.namespace, type: type.type, id: name };
    const stored = await findRaw(this.#shared.state, ref);
    await this.#writer.write(type, name, controllerResource(controller), stored);
  }
}

/** The resource in which a wait is published. */
export function waitResource(wait: ItemWait, types: StatusTypes): Desired<StatusTypes["waits"]> {
  return {
    labels: {
      [types.itemTypeLabel]: wait.type,
      [types.itemIdLabel]: wait.id,
      [types.openLabel]: "",
    },
    spec: specOfWait(wait),
  };
}

/** A wait as clients see it. */
export function specOfWait(wait: ItemWait): MessageInitShape<typeof ControllerWaitSpecSchema> {
  return {
    controller: wait.controller,
    itemType: wait.type,
    itemId: wait.id,
    state: wait.state,
    code: wait.code,
    severity: wait.severity,
    // Errors should contain no secrets. Redact them anyway, because every client can read this.
    reason: redactParameters(wait.reason),
    subjects: [...wait.subjects ?? []],
    blockers: wait.blockers.map(({ namespace, type, id }) => ({ namespace, type, id })),
    attempts: wait.attempts,
    since: timestampFromMs(wait.sinceMs),
  };
}

function controllerResource(controller: Controller): Desired<StatusTypes["controllers"]> {
  const { shape, mapped, output } = controller;
  const primary = shape === "collector" ? {} : { primary: kindOf(controller.primary) };
  return {
    spec: {
      shape,
      ...primary,
      inputs: mapped.map(({ type, rule, held }) => ({
        kind: kindOf(type),
        rule: rule.kind,
        label: "label" in rule ? rule.label : "",
        held,
      })),
      output: kindOf(output.type),
      primaryLabel: output.primaryLabel ?? "",
    },
  };
}

function kindOf({ namespace, type }: ResourceType): Kind {
  return { namespace, type };
}
