// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Manages the notification targets, and fills their outboxes from periodic scans of the state.
 * Without a target it runs no timer and no watch.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import { createKeyedLock } from "../../base/keyed_lock.ts";
import { sh } from "../../base/shell.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { longLoops } from "../../cosi/state/slices.ts";
import { listResources, putResource, removeResource } from "../../cosi/typed.ts";
import type { AddNotificationTargetRequest } from "../../proto/gen/batuta/notification_pb.ts";
import { Link } from "../../resources/link/link.ts";
import { NotificationTarget } from "../../resources/notifications/notification_target.ts";
import { keyOf, type Observation } from "./findings.ts";
import { Outbox, removeOutboxesExcept } from "./outbox.ts";
import { AlertPlanner } from "./planner.ts";
import { acceptsEvent } from "./routing.ts";
import type { Target } from "./send/delivery.ts";
import { Sender, type SenderOptions } from "./sender.ts";
import { quoted, targetOf } from "./settings.ts";
import { currentSilences, removeSilences } from "./silences.ts";

/** Scans the state. Machines that joined at or before `joinedAfterMs` are left out. */
export type Scan = (joinedAfterMs: number) => Promise<Observation>;

export interface NotifierOptions extends SenderOptions {
  readonly state: StateCore;
  readonly scan: Scan;
}

/** A target whose sender is running. */
export interface ActiveTarget extends Target {
  readonly name: string;
  readonly sinceMs: number;
  readonly outbox: Outbox;
  readonly planner: AlertPlanner;
  readonly sender: Sender;
}

const MAX_TARGETS = 20;
/** After a server start, machines reconnect and clusters become ready within this time. */
const STARTUP_GRACE_MS = 5 * 60_000;
/** Scans follow the shortest delay of all targets, within these limits. */
const SCAN_INTERVAL = { leastMs: 1_000, mostMs: 10_000 };
const JOINED_KEY = keyOf({ event: "MachineJoined", cluster: "" });

/** The notifications of a server. */
export class Notifier {
  readonly #options: NotifierOptions;
  readonly #targets = new Map<string, ActiveTarget>();
  readonly #turns = createKeyedLock(1);
  #graceEndMs = 0;
  #pause = new AbortController();
  #scanning: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: NotifierOptions) {
    this.#options = options;
  }

  /** The targets, sorted by name. */
  get targets(): ActiveTarget[] {
    return [...this.#targets.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Starts the stored targets. */
  async start(): Promise<void> {
    const { state, clock } = this.#options;
    const stored = listResources(state, NotificationTarget);
    const isRestart = stored.length > 0 || state.snapshot(Link).length > 0;
    this.#graceEndMs = isRestart ? clock.nowMs() + STARTUP_GRACE_MS : 0;
    await this.#exclusively(async () => {
      await removeOutboxesExcept(state, new Set(stored.map(({ metadata }) => metadata.id)));
      for (const { metadata, spec: { settings, credentials, sinceMs } } of stored) {
        if (settings && credentials) {
          this.#activate(metadata.id, { settings, credentials }, sinceMs);
        }
      }
    });
  }

  /** Stops scanning and sending. Undelivered messages stay stored. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#pause.abort();
    await this.#exclusively(() => Promise.all(this.targets.map(({ sender }) => sender.stop())));
    await this.#scanning;
  }

  /** Stores a target. Returns it, and whether it replaced another. */
  add(request: AddNotificationTargetRequest) {
    const { state, clock } = this.#options;
    const { name } = request;
    const action = `Cannot add notification target ${quoted(name)}`;
    return this.#exclusively(async () => {
      const previous = this.#targets.get(name);
      if (previous !== undefined && !request.replace) {
        const command = sh`batuta ctl notification add ${name} --replace`;
        throw new CodedError("alreadyExists", `${action}: it exists; change it with "${command}"`);
      }
      if (previous === undefined && this.#targets.size >= MAX_TARGETS) {
        throw new CodedError("resourceExhausted", `${action}: the limit is ${MAX_TARGETS} targets`);
      }
      const { isSecretNew, ...target } = await withAction(
        action,
        () => targetOf(request, previous),
      );
      const sinceMs = clock.nowMs();
      await removeOutboxesExcept(state, new Set(this.#targets.keys()));
      await putResource(state, NotificationTarget, { id: name, spec: { ...target, sinceMs } });
      await previous?.sender.stop();
      this.#activate(name, target, sinceMs);
      return { ...target, isSecretNew, isReplaced: previous !== undefined };
    });
  }

  /** Removes a target with its outbox and its silences. */
  remove(name: string): Promise<void> {
    const { state } = this.#options;
    return this.#exclusively(async () => {
      const { sender } = this.#get(name);
      await removeResource(state, NotificationTarget, name);
      this.#targets.delete(name);
      this.#pause.abort();
      await sender.stop();
      await removeOutboxesExcept(state, new Set(this.#targets.keys()));
      await removeSilences(state, ({ target }) => target === name);
    });
  }

  /** Sends a test message, and throws the target's error. */
  async test(name: string): Promise<void> {
    await this.#get(name).sender.test().catch((error) => {
      const message = `Cannot notify target "${name}": ${formatError(error)}`;
      throw new CodedError("failedPrecondition", message);
    });
  }

  #get(name: string): ActiveTarget {
    const target = this.#targets.get(name);
    if (target !== undefined) return target;
    throw new CodedError(
      "notFound",
      `There is no notification target ${quoted(name)}; see "batuta ctl notification list"`,
    );
  }

  #exclusively<T>(work: () => Promise<T>): Promise<T> {
    return this.#turns("targets", work);
  }

  #activate(name: string, target: Target, sinceMs: number): void {
    if (this.#isClosed) return;
    const outbox = new Outbox(this.#options.state, name);
    const planner = this.#targets.get(name)?.planner ?? new AlertPlanner();
    const sender = new Sender(this.#options, name, target, outbox);
    this.#targets.set(name, { ...target, name, sinceMs, outbox, planner, sender });
    this.#pause.abort();
    this.#scanning ??= this.#keepScanning();
  }

  async #keepScanning(): Promise<void> {
    const { clock, log } = this.#options;
    do {
      this.#pause = new AbortController();
      await this.#exclusively(() => this.#fillOutboxes())
        .catch((error) => this.#isClosed || log.warn("notifications not updated", { error }));
      const delaysMs = this.targets.map(({ settings }) => 1000 * (settings.delaySeconds ?? 0));
      const intervalMs = Math.max(
        SCAN_INTERVAL.leastMs,
        Math.min(SCAN_INTERVAL.mostMs, ...delaysMs),
      );
      await clock.sleep(intervalMs, this.#pause.signal);
    } while (this.#targets.size > 0 && !this.#isClosed);
    this.#scanning = undefined;
  }

  async #fillOutboxes(): Promise<void> {
    const { state, scan } = this.#options;
    if (this.#isClosed || this.#targets.size === 0) return;
    let joinedAfterMs = Infinity;
    for (const { outbox, settings, sinceMs } of this.targets) {
      await outbox.recover();
      if (!acceptsEvent(settings, "MachineJoined")) continue;
      const cursorMs = outbox.reported().get(JOINED_KEY)?.cursorMs ?? 0;
      joinedAfterMs = Math.min(joinedAfterMs, Math.max(sinceMs, cursorMs));
    }
    const observation = await scan(joinedAfterMs);
    const silences = currentSilences(state, observation.nowMs);
    for (const { name, settings, sinceMs, outbox, planner, sender } of this.targets) {
      await longLoops.pause();
      const { send, record } = planner.plan({
        observation,
        settings,
        sinceMs,
        silences: silences.filter(({ target }) => target === "" || target === name),
        reported: outbox.reported(),
        graceEndMs: this.#graceEndMs,
      });
      await outbox.record(record);
      await outbox.add(send, observation.nowMs);
      if (outbox.size > 0) sender.wake();
    }
  }
}

/** Prefixes the violated rule of an invalid request with the action that failed. */
export async function withAction<T>(action: string, work: () => T | Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw new CodedError("invalidArgument", `${action}: ${formatError(error)}`);
  }
}
