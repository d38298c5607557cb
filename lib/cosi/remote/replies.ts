// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes resources and watch events for gRPC responses, adds the YAML spec of known types, and
 * caches the bytes for all clients.
 *
 * @module
 */

import { RawResource } from "../state/raw_resource.ts";
import type { StateEvent } from "../state/state.ts";
import { ByteCache } from "./byte_cache.ts";
import { createdHead, encodeEvent } from "./event_wire.ts";

/** Returns a resource's spec as YAML, or `undefined` to keep the YAML that the client sent. */
export type YamlSpecOf = (resource: RawResource) => string | undefined;

/** The size of one generation of the cache of replies with YAML. */
const YAML_CACHE_BYTES = 32 << 20;

/** The size of one generation of the event cache. Watches of one kind send the same bytes. */
const EVENT_CACHE_BYTES = 4 << 20;

/** The replies of one service. */
export class Replies {
  readonly #yamlSpecOf: YamlSpecOf | undefined;
  readonly #yaml = new ByteCache<RawResource>(YAML_CACHE_BYTES);
  /** Resource versions in events. Each is needed at most once more, as the next event's `old`. */
  readonly #passing = new ByteCache<RawResource>(EVENT_CACHE_BYTES);
  readonly #events = new ByteCache<StateEvent>(EVENT_CACHE_BYTES);

  constructor(yamlSpecOf: YamlSpecOf | undefined) {
    this.#yamlSpecOf = yamlSpecOf;
  }

  /** The reply that carries a resource. */
  message(resource: RawResource, cache = this.#yaml): Uint8Array {
    return this.#yamlSpecOf === undefined ? resource.message : cache.get(resource, this.#withYaml);
  }

  /** Encodes an event. An event without a bookmark is part of one bootstrap and is not cached. */
  readonly encode = (event: StateEvent): Uint8Array =>
    event.bookmark === undefined ? this.#event(event) : this.#events.get(event, this.#event);

  /** Appends the encoded event to `parts`, possibly in several pieces, and returns its size. */
  readonly encodeParts = (event: StateEvent, parts: Uint8Array[]): number => {
    if (event.type !== "created" || event.bookmark !== undefined) {
      const whole = this.encode(event);
      parts.push(whole);
      return whole.length;
    }
    const message = this.message(event.resource);
    const head = createdHead(message);
    parts.push(head, message);
    return head.length + message.length;
  };

  readonly #withYaml = (resource: RawResource): Uint8Array =>
    withText(resource, this.#yamlSpecOf?.(resource));

  readonly #event = ({ type, resource, old, bookmark, error }: StateEvent): Uint8Array => {
    const before = old && this.message(old, this.#passing);
    // Metadata changes more often than the spec, and the YAML is the most expensive part, so reuse
    // it.
    const message = this.#yamlSpecOf !== undefined && before && old?.hasSpecOf(resource)
      ? this.#passing.get(
        resource,
        () => withText(resource, RawResource.fromMessage(before).yamlSpec),
      )
      : this.message(resource, this.#passing);
    return encodeEvent({ type, resource: message, old: before, bookmark, error });
  };
}

function withText(resource: RawResource, text: string | undefined): Uint8Array {
  if (text === undefined) return resource.message;
  return new RawResource(resource.metadata, resource.protoSpec, text).message;
}
