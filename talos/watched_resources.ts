// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Answers repeated reads of a machine's resources from watches. The first read of a type opens its
 * watch, and all watches end when nothing has been read for a while.
 *
 * Unlike the copies in the server's state, these resources keep their versions and timestamps, and
 * may hold secrets.
 *
 * @module
 */

import { setListeningTimeout } from "../lib/base/event_loop_lag.ts";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { EventType, type Resource } from "../proto/gen/cosi/resource_pb.ts";
import { type Deadline, MAX_LISTED, type ResourceSource } from "./components.ts";
import type { TalosSession } from "./session.ts";

type Kind = Parameters<ResourceSource["list"]>[0];
type Resources = Map<string, Resource>;

/** Longer than the intervals of the health gate's callers, in ms. */
const IDLE_MS = 20_000;

/** The watches of one session. If one breaks, all end, and no read succeeds any more. */
export class WatchedResources implements ResourceSource {
  readonly #state: Pick<TalosSession["state"], "watch">;
  readonly #stop = new AbortController();
  readonly #kinds = new Map<string, Promise<Resources>>();
  #idle: ReturnType<typeof setTimeout> | undefined;
  #onChange: (() => void) | undefined;

  constructor(state: Pick<TalosSession["state"], "watch">) {
    this.#state = state;
  }

  /** Aborts when the watches have ended. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  async get(ref: Kind & { readonly id: string }, deadline: Deadline) {
    return { resource: (await this.#read(ref, deadline)).get(ref.id) };
  }

  async *list(kind: Kind, deadline: Deadline): AsyncGenerator<{ readonly resource: Resource }> {
    for (const resource of [...(await this.#read(kind, deadline)).values()]) yield { resource };
  }

  /** Calls the listener once, at the next event of any watch. It replaces an earlier listener. */
  onNextChange(listener: () => void): void {
    this.#onChange = listener;
  }

  close(reason: unknown = new CodedError("unavailable", "The machine's watches have ended")): void {
    clearTimeout(this.#idle);
    this.#kinds.clear();
    this.#stop.abort(reason);
  }

  async #read({ namespace, type }: Kind, deadline: Deadline): Promise<Resources> {
    this.signal.throwIfAborted();
    clearTimeout(this.#idle);
    this.#idle = setTimeout(() => this.close(), IDLE_MS);
    const listed = this.#kinds.get(type) ?? this.#watch({ namespace, type }, deadline);
    this.#kinds.set(type, listed);
    const resources = await listed;
    this.signal.throwIfAborted();
    return resources;
  }

  /** Resolves with the first complete list, and keeps that list current. */
  #watch(kind: Kind, { timeoutMs }: Deadline): Promise<Resources> {
    const listed = Promise.withResolvers<Resources>();
    const cancelTimeout = setListeningTimeout(() => {
      const text = `The machine has not listed ${kind.type} within ${timeoutMs} ms`;
      this.close(new CodedError("deadlineExceeded", text));
    }, timeoutMs);
    let isListed = false;
    this.#follow(kind, (resources) => {
      isListed = true;
      listed.resolve(resources);
    }).catch((error) => {
      // Talos refuses a type that it does not have, and that lasts for the boot.
      if (isListed || codeOf(error) !== "permissionDenied") this.close(error);
      listed.reject(this.signal.reason ?? error);
    });
    return listed.promise.finally(cancelTimeout);
  }

  async #follow(kind: Kind, onListed: (resources: Resources) => void): Promise<never> {
    const resources: Resources = new Map();
    const options = { bootstrapContents: true, aggregated: true };
    const batches = this.#state.watch({ ...kind, apiVersion: 1, options }, { signal: this.signal });
    const failure = (cause: string): CodedError =>
      new CodedError("unavailable", `The watch of ${kind.type} on the machine failed: ${cause}`);
    for await (const batch of batches) {
      for (const { eventType, resource, error = "no reason given" } of batch.event) {
        const id = resource?.metadata?.id ?? "";
        if (eventType === EventType.ERRORED) throw failure(error);
        if (eventType === EventType.BOOTSTRAPPED) onListed(resources);
        else if (eventType === EventType.DESTROYED) resources.delete(id);
        else if (eventType !== EventType.NOOP && resource) resources.set(id, resource);
        if (resources.size > MAX_LISTED) throw failure(`more than ${MAX_LISTED} resources`);
      }
      this.#onChange?.();
      this.#onChange = undefined;
    }
    throw failure("the machine has ended it");
  }
}
