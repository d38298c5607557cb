// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements the `cosi.resource.State` gRPC service. Specs pass through as bytes; only the fields
 * that the service needs are decoded.
 *
 * @module
 */

import { CodedError, codeOf } from "../../base/errors.ts";
import {
  type CallContext,
  type MessageSink,
  rawService,
  type Service,
} from "../../rpc/grpc/service.ts";
import type { Ref } from "../resource.ts";
import type { AccessPolicy, AccessTarget } from "./access_policy.ts";
import { getAllowed, type GuardedState, openList } from "./allowed_reads.ts";
import type { StateCore } from "../state/core.ts";
import { Replies, type YamlSpecOf } from "./replies.ts";
import type { RawResource } from "../state/raw_resource.ts";
import {
  readListRequest,
  readRefRequest,
  readWatchRequest,
  readWriteRequest,
  type RefRequest,
  type WatchRequest,
} from "./requests.ts";
import { checkDraft, checkNames, type NameLimits, withNameLimits } from "./request_limits.ts";
import { rebased } from "../state/rules.ts";
import { longLoops } from "../state/slices.ts";
import type { ResourceDraft, StateEvent } from "../state/state.ts";
import { filterEvents } from "./watch_filter.ts";
import { streamWatch } from "./watch_stream.ts";
import type { Watcher } from "../state/watcher.ts";

/** A deletion that is redirected to a resource other than the one that the client names. */
export interface Removal {
  /** Starts the teardown. Returns true if no finalizers remain. */
  begin(): Promise<boolean>;
  /** Resolves when the resource has been deleted. */
  finish(signal: AbortSignal): Promise<void>;
}

/** Limits on the requests of one client. */
export interface StateLimits extends NameLimits {
  /** Open watches of one connection. */
  readonly watchesPerConnection: number;
}

export interface StateServiceOptions {
  /** Everything is allowed when absent. */
  readonly policy?: AccessPolicy;
  /**
   * Returns the spec of a declared type as YAML. Returns `undefined` for other types, which keep
   * the YAML that the client wrote. The result must depend only on the type and the spec.
   */
  readonly yamlSpecOf?: YamlSpecOf;
  /** Whether `yamlSpecOf` knows a type. If so, the YAML that a client sends is dropped. */
  readonly isDeclared?: (type: string) => boolean;
  readonly limits?: Partial<StateLimits>;
  /** Overrides an authorized deletion. Returns `undefined` for an ordinary deletion. */
  readonly removalOf?: (ref: Ref) => Removal | undefined;
}

const EMPTY = new Uint8Array(0);
const READY_REPLY = Uint8Array.of(8, 1); // destroy_ready = true
const WATCHES_PER_CONNECTION = 4000;

/** Creates the service. */
export function createStateService(state: StateCore, options: StateServiceOptions = {}): Service {
  const handlers = new Handlers(state, options);
  return rawService("cosi.resource.State", {
    Get: { unary: (request, context) => handlers.get(request, context) },
    List: { serverSink: (request, context, sink) => handlers.list(request, context, sink) },
    Create: { unary: (request, context) => handlers.create(request, context) },
    Update: { unary: (request, context) => handlers.update(request, context) },
    Destroy: { unary: (request, context) => handlers.destroy(request, context) },
    Teardown: { unary: (request, context) => handlers.teardown(request, context) },
    TeardownAndDestroy: {
      unary: (request, context) => handlers.teardownAndDestroy(request, context),
    },
    Watch: { serverSink: (request, context, sink) => handlers.watch(request, context, sink) },
  });
}

class Handlers {
  readonly #state: StateCore;
  readonly #policy: AccessPolicy | undefined;
  readonly #guarded: GuardedState;
  readonly #replies: Replies;
  readonly #isDeclared: (type: string) => boolean;
  readonly #removalOf: ((ref: Ref) => Removal | undefined) | undefined;
  readonly #nameLimits: NameLimits;
  readonly #watchesPerConnection: number;
  readonly #watches = new Map<string, number>();

  constructor(state: StateCore, options: StateServiceOptions) {
    this.#state = state;
    this.#policy = options.policy;
    this.#guarded = { state, policy: options.policy };
    this.#replies = new Replies(options.yamlSpecOf);
    this.#isDeclared = options.isDeclared ?? (() => false);
    this.#removalOf = options.removalOf;
    this.#nameLimits = withNameLimits(options.limits);
    this.#watchesPerConnection = options.limits?.watchesPerConnection ?? WATCHES_PER_CONNECTION;
  }

  #readRef(request: Uint8Array): RefRequest {
    const ref = readRefRequest(request);
    checkNames(ref, this.#nameLimits);
    return ref;
  }

  get(request: Uint8Array, context: CallContext): Uint8Array | Promise<Uint8Array> {
    const ref = this.#readRef(request);
    const found = getAllowed(this.#guarded, ref, context);
    return found instanceof Promise
      ? found.then((resource) => this.#replies.message(resource))
      : this.#replies.message(found);
  }

  #stateOf(target: AccessTarget, context: CallContext): StateCore {
    return this.#policy?.computed?.(target, context) ?? this.#state;
  }

  #messageFor(resource: RawResource, context: CallContext): Uint8Array {
    return this.#replies.message(this.#policy?.adapt?.(resource, context) ?? resource);
  }

  async list(request: Uint8Array, context: CallContext, sink: MessageSink): Promise<void> {
    const query = readListRequest(request);
    checkNames(query, this.#nameLimits);
    const { resources, isVisible } = await openList(this.#guarded, query, context);
    let steps = 0;
    for (const resource of resources) {
      const isHidden = isVisible?.(resource.metadata) === false;
      const full = isHidden ? undefined : sink.send(this.#messageFor(resource, context));
      if (full !== undefined) await full;
      const pause = longLoops.step(steps++);
      if (pause !== undefined) await pause;
      if (context.cancelled) return;
    }
  }

  create(request: Uint8Array, context: CallContext): Uint8Array | Promise<Uint8Array> {
    const { draft: sent, owner } = readWriteRequest(request, 1);
    const pending = this.#prepare("create", sent, context);
    if (pending !== undefined) return pending.then(() => this.#create(sent, owner, context));
    return this.#create(sent, owner, context);
  }

  #create(
    sent: ResourceDraft,
    owner: string,
    context: CallContext,
  ): Uint8Array | Promise<Uint8Array> {
    const draft = this.#accept("create", sent, context);
    const reply = replyAfter(this.#policy?.record?.("create", draft.metadata, context, draft));
    const created = this.#state.createNow(draft, { owner });
    return created instanceof Promise ? created.then(reply) : reply(created);
  }

  update(request: Uint8Array, context: CallContext): Uint8Array | Promise<Uint8Array> {
    const write = readWriteRequest(request, 2);
    const pending = this.#prepare("update", write.draft, context);
    if (pending !== undefined) return pending.then(() => this.#update(write, context));
    return this.#update(write, context);
  }

  #update(
    { draft: sent, owner, expectedPhase }: ReturnType<typeof readWriteRequest>,
    context: CallContext,
  ): Uint8Array | Promise<Uint8Array> {
    const draft = this.#accept("update", rebased(this.#state.peek(sent.metadata), sent), context);
    const options = expectedPhase === undefined ? { owner } : { owner, expectedPhase };
    const reply = replyAfter(this.#policy?.record?.("update", draft.metadata, context, draft));
    try {
      const updated = this.#state.updateNow(draft, options);
      if (!(updated instanceof Promise)) return reply(updated);
      return updated.then(reply, (error) => {
        throw asUpdateError(error);
      });
    } catch (error) {
      throw asUpdateError(error);
    }
  }

  #prepare(
    verb: "create" | "update",
    sent: ResourceDraft,
    context: CallContext,
  ): Promise<void> | undefined {
    checkDraft(sent, this.#nameLimits);
    return this.#policy?.prepare?.(verb, sent, context);
  }

  #accept(verb: "create" | "update", sent: ResourceDraft, context: CallContext): ResourceDraft {
    const { metadata } = sent;
    const draft = sent.yamlSpec !== "" && this.#isDeclared(metadata.type)
      ? { ...sent, yamlSpec: "" }
      : sent;
    this.#policy?.check(verb, metadata, context, draft);
    return this.#policy?.complete?.(draft, context) ?? draft;
  }

  async destroy(request: Uint8Array, context: CallContext): Promise<Uint8Array> {
    const ref = this.#readRef(request);
    this.#policy?.check("destroy", ref, context);
    const removal = this.#removalOf?.(ref);
    if (removal !== undefined) return await this.#remove(ref, context, removal);
    const record = this.#policy?.record?.("destroy", ref, context);
    await this.#state.destroy(ref, ref);
    record?.();
    return EMPTY;
  }

  async teardown(request: Uint8Array, context: CallContext): Promise<Uint8Array> {
    const ref = this.#readRef(request);
    this.#policy?.check("teardown", ref, context);
    const record = this.#policy?.record?.("teardown", ref, context);
    const isReady = await (this.#removalOf?.(ref)?.begin() ?? this.#state.teardown(ref, ref));
    record?.();
    return isReady ? READY_REPLY : EMPTY;
  }

  teardownAndDestroy(request: Uint8Array, context: CallContext): Promise<Uint8Array> {
    const ref = this.#readRef(request);
    this.#policy?.check("teardown", ref, context);
    this.#policy?.check("destroy", ref, context);
    const removal: Removal = this.#removalOf?.(ref) ?? {
      begin: () => this.#state.teardown(ref, ref),
      finish: (signal) => this.#state.teardownAndDestroy(ref, { owner: ref.owner, signal }),
    };
    return this.#remove(ref, context, removal);
  }

  /**
   * The teardown is recorded separately, because a deletion continues if the client disconnects.
   */
  async #remove(ref: Ref, context: CallContext, removal: Removal): Promise<Uint8Array> {
    const begun = this.#policy?.record?.("teardown", ref, context);
    const finished = this.#policy?.record?.("destroy", ref, context);
    const isSplit = begun !== undefined;
    if (isSplit) await removal.begin().then(begun);
    await removal.finish(context.signal).catch((error) => {
      if (!isSplit || codeOf(error) !== "notFound") throw error;
    });
    finished?.();
    return EMPTY;
  }

  async watch(request: Uint8Array, context: CallContext, sink: MessageSink): Promise<void> {
    const query = readWatchRequest(request);
    checkNames(query, this.#nameLimits);
    this.#policy?.check("watch", query, context);
    const release = this.#countWatch(context);
    try {
      const settling = this.#policy?.settle?.(query.type) ?? this.#policy?.load?.(query);
      if (settling !== undefined) await settling;
      const isVisible = this.#policy?.filterOf?.(query, context);
      const watcher = await this.#open(this.#stateOf(query, context), query);
      context.onCancel(() => watcher.close());
      // Clients wait for this message to know that the watch is established.
      void sink.send(EMPTY);
      await streamWatch({
        watcher,
        sink,
        aggregated: query.aggregated,
        encode: this.#replies.encode,
        encodeParts: this.#replies.encodeParts,
        filter: isVisible && filterEvents(isVisible),
        accepts: query.apiVersion > 0 ? () => true : isKnownToOldClients,
      });
    } finally {
      release();
    }
  }

  #open(state: StateCore, query: WatchRequest): Promise<Watcher> | Watcher {
    const { id, tailEvents, startFromBookmark, labelQueries, idRegexp } = query;
    const start = {
      tailEvents,
      ...(startFromBookmark === undefined ? {} : { startFromBookmark }),
    };
    if (id === undefined) {
      const { bootstrapContents, bootstrapBookmark } = query;
      const selection = { labelQueries, idRegexp, bootstrapContents, bootstrapBookmark };
      return state.openKindWatch(query, { ...start, ...selection });
    }
    if (query.bootstrapContents || labelQueries.length > 0 || idRegexp !== "") {
      throw new CodedError(
        "unimplemented",
        "Cannot watch one resource with bootstrap contents (an initial list) or a query; watch the resource type instead",
      );
    }
    return state.openWatch({ ...query, id }, start);
  }

  /** Counts a watch against the connection's limit. Returns a function that releases it. */
  #countWatch({ remoteAddress, remotePort }: CallContext): () => void {
    const key = `${remoteAddress} ${remotePort}`;
    const count = this.#watches.get(key) ?? 0;
    if (count >= this.#watchesPerConnection) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot watch: the connection has reached its limit of ${count} watches; close unused watches`,
      );
    }
    this.#watches.set(key, count + 1);
    return () => {
      const left = (this.#watches.get(key) ?? 1) - 1;
      if (left === 0) this.#watches.delete(key);
      else this.#watches.set(key, left);
    };
  }
}

function messageOf({ message }: RawResource): Uint8Array {
  return message;
}

function replyAfter(record: (() => void) | undefined): typeof messageOf {
  return record === undefined ? messageOf : ({ message }) => {
    record();
    return message;
  };
}

/**
 * For updates, clients use this status code to distinguish a phase conflict from a version
 * conflict.
 */
function asUpdateError(error: unknown): unknown {
  if (codeOf(error) !== "phaseConflict") return error;
  return new CodedError("invalidArgument", (error as CodedError).message, { cause: error });
}

/** Clients that send no API version do not support `bootstrapped` and `errored` events. */
function isKnownToOldClients({ type }: StateEvent): boolean {
  return type !== "bootstrapped" && type !== "errored";
}
