// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Watches the Talos resources of a machine, so that the server can cache them.
 *
 * Talos needs one watch stream per resource type. A large fleet has hundreds of thousands of
 * streams, so each is one small object without its own promise, signal or queue.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { setListeningTimeout } from "../lib/base/event_loop_lag.ts";
import { CodedError } from "../lib/base/errors.ts";
import { EventType, State, WatchRequestSchema } from "../proto/gen/cosi/resource_pb.ts";
import type { Channel, Subscription } from "../lib/rpc/channel.ts";
import type { CallEvents } from "../lib/rpc/grpc/client_call.ts";
import { readWatchEvents, type WatchEvent } from "./watch_events.ts";

/** A Talos resource type and its namespace. */
export interface CachedKind {
  readonly namespace: string;
  readonly type: string;
  /** Selects the resources to report; all by default. */
  readonly filter?: (resource: CachedResource) => boolean;
  /** Lets the machine send only the resources with such an ID. An older Talos ignores it. */
  readonly idRegexp?: string;
  /** A list that is refused or too large counts as absent, and does not end the other watches. */
  readonly isOptional?: boolean;
}

/** A Talos resource, with its spec in protobuf and YAML as the machine sent them. */
export interface CachedResource {
  readonly namespace: string;
  readonly type: string;
  readonly id: string;
  readonly protoSpec: Uint8Array;
  readonly yamlSpec: string;
}

/** A watch event from a machine. */
export type ReflectorEvent =
  /** The full list of a type. It replaces all previously known resources of that type. */
  | {
    readonly kind: "snapshot";
    readonly of: CachedKind;
    readonly resources: readonly CachedResource[];
  }
  | { readonly kind: "put"; readonly resource: CachedResource }
  | { readonly kind: "gone"; readonly of: CachedKind; readonly id: string }
  /** The machine's Talos version does not have this resource type. */
  | { readonly kind: "absent"; readonly of: CachedKind };

/**
 * Handles a batch of events; the next batch waits until the promise settles.
 *
 * @param follow Adds resource types at any time; each is reported once the machine has listed it.
 * It replaces the watch of a type that was listed before.
 */
export type EventHandler = (
  events: readonly ReflectorEvent[],
  follow: (kinds: readonly CachedKind[]) => void,
) => Promise<void>;

const WATCH_PATH = `/${State.typeName}/${State.method.watch.name}`;

/** The timeout of the initial lists, in ms. */
const INITIAL_LIST_TIMEOUT_MS = 60_000;

/** Reading from a machine pauses while more events than this are queued. */
const MAX_QUEUED_EVENTS = 1_000;

/** The maximum number of resources of one type; it protects against a misbehaving machine. */
const MAX_RESOURCES_PER_TYPE = 10_000;

const LARGE_MESSAGE_BYTES = 16 * 1024;

/**
 * Watches several resource types until the signal aborts. The first batch has a `snapshot` or
 * `absent` event for every type, so nothing is derived from partial data. It never settles while a
 * batch is being handled.
 *
 * @throws CodedError when any stream ends, after which the caller must reopen all of them;
 * `resourceExhausted` for too many resources.
 */
export async function reflectMachine(
  channel: Pick<Channel, "connect" | "subscribe">,
  kinds: readonly CachedKind[],
  take: EventHandler,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return;
  const machineWatches = new MachineWatches(channel, take);
  const onAbort = (): void => machineWatches.end.resolve();
  signal.addEventListener("abort", onAbort);
  try {
    // Connect first; otherwise each waiting watch would allocate promises and fail separately.
    channel.connect().then(() => machineWatches.follow(kinds)).catch(machineWatches.end.reject);
    await machineWatches.end.promise;
  } finally {
    signal.removeEventListener("abort", onAbort);
    await machineWatches.close();
  }
}

/** The watches of one machine and their queued events. */
class MachineWatches {
  readonly end = Promise.withResolvers<void>();
  readonly #channel: Pick<Channel, "subscribe">;
  readonly #take: EventHandler;
  /** Absent after `close`. */
  #watches: readonly KindWatch[] | undefined = [];
  #events: ReflectorEvent[] = [];
  #paused: Set<Subscription> | undefined;
  #missingKinds = 0;
  /** Whether the initial lists of all initially requested types have arrived. */
  #isWhole = false;
  #cancelTimeout: (() => void) | undefined;
  #taking: Promise<void> | undefined;

  constructor(channel: Pick<Channel, "subscribe">, take: EventHandler) {
    this.#channel = channel;
    this.#take = take;
  }

  readonly follow = (kinds: readonly CachedKind[]): void => {
    if (this.#watches === undefined || kinds.length === 0) return;
    this.#missingKinds += kinds.length;
    this.#cancelTimeout ??= setListeningTimeout(() => {
      const text =
        `The machine has not listed ${this.#missingKinds} resource types within ${INITIAL_LIST_TIMEOUT_MS} ms`;
      this.end.reject(new CodedError("deadlineExceeded", text));
    }, INITIAL_LIST_TIMEOUT_MS);
    const kept = this.#watches.filter((watch) => {
      const isReplaced = kinds.some(({ type }) => type === watch.kind.type);
      if (isReplaced) watch.stop();
      return !isReplaced;
    });
    const added = kinds.map((kind) => new KindWatch(this.#channel, kind, this));
    this.#watches = kept.concat(added);
  };

  add(event: ReflectorEvent, call: Subscription): void {
    this.#events.push(event);
    if (event.kind === "snapshot" || event.kind === "absent") this.#missingKinds--;
    else if (this.#events.length >= MAX_QUEUED_EVENTS) {
      call.pause();
      (this.#paused ??= new Set()).add(call);
    }
    if (this.#missingKinds === 0) {
      this.#cancelTimeout?.();
      this.#cancelTimeout = undefined;
      this.#isWhole = true;
    }
    if (this.#isWhole) this.#taking ??= this.#handOver().catch(this.end.reject);
  }

  async close(): Promise<void> {
    const watches = this.#watches ?? [];
    this.#watches = undefined;
    for (const watch of watches) watch.stop();
    this.#cancelTimeout?.();
    await this.#taking;
  }

  async #handOver(): Promise<void> {
    // Yield once, so that the events of one read form one batch.
    await undefined;
    while (this.#events.length > 0) {
      const events = this.#events;
      this.#events = [];
      for (const call of this.#paused ?? []) call.resume();
      this.#paused = undefined;
      await this.#take(events, this.follow);
    }
    this.#taking = undefined;
  }
}

/** The watch of one resource type. */
class KindWatch implements CallEvents {
  readonly call: Subscription;
  readonly kind: CachedKind;
  readonly #machineWatches: MachineWatches;
  /** The initial list, until it is complete. */
  #bootstrap: CachedResource[] | undefined = [];
  #isStopped = false;

  constructor(
    channel: Pick<Channel, "subscribe">,
    kind: CachedKind,
    machineWatches: MachineWatches,
  ) {
    this.kind = kind;
    this.#machineWatches = machineWatches;
    this.call = channel.subscribe(WATCH_PATH, requestOf(kind), this);
  }

  stop(): void {
    this.#isStopped = true;
    this.call.cancel("cancelled", "The resource type is no longer watched");
  }

  onMessage(message: Uint8Array): void {
    if (message.length === 0) return;
    try {
      for (const event of readWatchEvents(message)) this.#onEvent(event);
      freeIfLarge(message);
    } catch (error) {
      this.#machineWatches.end.reject(error);
      this.call.cancel("cancelled", "The watch is broken");
    }
  }

  onEnd(error: CodedError | undefined): void {
    if (this.#isStopped) return;
    const of = this.kind;
    const isExcused = of.isOptional &&
      (error?.code === "permissionDenied" || error?.code === "resourceExhausted");
    if (this.#bootstrap !== undefined && (isExcused || isUnknownKind(error))) {
      return this.#machineWatches.add({ kind: "absent", of }, this.call);
    }
    this.#machineWatches.end.reject(
      error ?? new CodedError("unavailable", `Watch of ${of.type} ended`),
    );
  }

  #onEvent(event: WatchEvent): void {
    const of = this.kind;
    const resources = this.#bootstrap;
    if (event.type === EventType.ERRORED) throw brokenWatch(of, event);
    if (event.type === EventType.BOOTSTRAPPED && resources !== undefined) {
      this.#bootstrap = undefined;
      return this.#machineWatches.add({ kind: "snapshot", of, resources }, this.call);
    }
    const change = reflectorEvent(of, event);
    if (change === undefined) return;
    if (resources === undefined) return this.#machineWatches.add(change, this.call);
    if (change.kind === "put") resources.push(change.resource);
    if (resources.length > MAX_RESOURCES_PER_TYPE) throw tooManyResourcesError(of.type);
  }
}

/** A long list arrives slowly, so its buffer gets old, and only a full GC would free it. */
function freeIfLarge({ buffer, length }: Uint8Array): void {
  const isOwn = buffer instanceof ArrayBuffer && buffer.byteLength === length;
  if (isOwn && length >= LARGE_MESSAGE_BYTES) buffer.transfer(0);
}

/** The encoded watch requests, which are the same for all machines. */
const requests = new WeakMap<CachedKind, Uint8Array>();

function requestOf(kind: CachedKind): Uint8Array {
  const idQuery = kind.idRegexp === undefined ? undefined : { regexp: kind.idRegexp };
  const options = { bootstrapContents: true, aggregated: true, idQuery };
  const request = requests.get(kind) ??
    toBinary(WatchRequestSchema, create(WatchRequestSchema, { ...kind, apiVersion: 1, options }));
  requests.set(kind, request);
  return request;
}

/**
 * Whether an error means that this Talos version lacks the type or namespace. A refused watch is
 * cheaper than listing all resource definitions, which are larger than all cached resources.
 */
function isUnknownKind(error: CodedError | undefined): boolean {
  // deno-lint-ignore batuta/no-message-matching -- Talos writes this text
  return error?.code === "permissionDenied" && error.message.includes("is not supported");
}

function tooManyResourcesError(what: string): CodedError {
  const rule = `more than ${MAX_RESOURCES_PER_TYPE} resources`;
  return new CodedError(
    "resourceExhausted",
    `Cannot watch the machine: ${what} has ${rule}, the server's limit per Talos resource type`,
  );
}

function brokenWatch(kind: CachedKind, event: WatchEvent): CodedError {
  return new CodedError(
    "unavailable",
    `Watch of ${kind.type} on the machine failed: ${event.error ?? "no reason given"}`,
  );
}

function reflectorEvent(of: CachedKind, event: WatchEvent): ReflectorEvent | undefined {
  const { type, id, protoSpec, yamlSpec } = event;
  if (id === undefined) return undefined;
  if (type === EventType.DESTROYED) return { kind: "gone", of, id };
  if (type !== EventType.CREATED && type !== EventType.UPDATED) return undefined;
  // Use the requested type and namespace, not those that the machine reports.
  const resource = { namespace: of.namespace, type: of.type, id, protoSpec, yamlSpec };
  if (of.filter?.(resource) === false) return { kind: "gone", of, id };
  // The spec is a view of the message, which may be freed before the event is handled.
  return { kind: "put", resource: { ...resource, protoSpec: new Uint8Array(protoSpec) } };
}
