// SPDX-License-Identifier: AGPL-3.0-or-later

/** A stored resource: decoded metadata and an opaque spec, kept in protobuf wire format. @module */

import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import type { Metadata } from "../resource.ts";
import { ProtoReader } from "./proto_bytes.ts";
import { readResource, readYamlSpec } from "./resource_reader.ts";
import { encodeResource, messageOf, type ResourceWire } from "./resource_wire.ts";
import { tombstoneMetadata } from "./tombstone.ts";

const NOTHING = new Uint8Array(0);

/** Up to this size, decoding a spec again is cheaper than using a weak reference. */
const SMALL_SPEC_BYTES = 256;

/** The resources that hold a small decoded spec, the oldest at `next`. */
function ringOf(size: number): { readonly held: (RawResource | undefined)[]; next: number } {
  return { held: new Array(size).fill(undefined), next: 0 };
}

/** Copies of a machine's resources, which have a text, are many and are rarely read again. */
const RINGS = { plain: ringOf(16_384), withText: ringOf(4_096) };

/**
 * Large specs that were needed again after a full GC, in two generations. Holding them also keeps
 * what controllers have derived from them, such as a redacted configuration.
 */
let inUse: readonly [recent: object[], earlier: object[]] = [[], []];
const MAX_IN_USE = { specs: 1_000, bytes: 32 << 10 };

/** Lets the GC take the specs that were already held at the last call. */
export function ageDecodedSpecs(): void {
  inUse = [[], inUse[0]];
}

/** One version of one resource. Immutable; shared by all readers and watchers. */
export class RawResource {
  readonly metadata: Metadata;
  readonly #hasText: boolean;
  /**
   * The buffer that contains the message. Offsets use less memory than a view for each resource.
   */
  readonly #memory: Uint8Array;
  readonly #messageStart: number;
  readonly #messageEnd: number;
  readonly #start: number;
  readonly #specStart: number;
  readonly #specEnd: number;
  #decoded: WeakRef<object> | object | undefined;

  /** Encodes the resource, which copies the spec, unless `encoded` already has its encoding. */
  constructor(
    metadata: Metadata,
    protoSpec: Uint8Array,
    yamlSpec = "",
    encoded?: ResourceWire,
    hasText = yamlSpec !== "",
  ) {
    const wire = encoded ?? encodeResource(metadata, protoSpec, yamlSpec);
    this.metadata = metadata;
    this.#hasText = hasText;
    this.#memory = wire.memory;
    this.#messageStart = wire.messageStart;
    this.#messageEnd = wire.messageEnd;
    this.#start = wire.start;
    this.#specStart = wire.specStart;
    this.#specEnd = wire.specEnd;
  }

  /**
   * Takes ownership of a buffer range with a message whose only field (1) is a resource. The YAML
   * spec is checked only when it is read.
   */
  static fromMessage(
    memory: Uint8Array,
    messageStart = 0,
    messageEnd: number = memory.length,
  ): RawResource {
    const reader = new ProtoReader(memory, messageStart, messageEnd);
    reader.tag();
    reader.enter();
    const start = reader.at;
    const { metadata, hasText, specStart, specEnd } = readResource(reader);
    const encoded = { memory, messageStart, messageEnd, start, specStart, specEnd };
    return new RawResource(metadata, NOTHING, "", encoded, hasText);
  }

  /** Decodes a protobuf-encoded resource. Throws `invalidArgument` if the bytes are invalid. */
  static fromWire(wire: Uint8Array): RawResource {
    const resource = RawResource.fromMessage(messageOf(wire));
    // Reading the YAML spec checks its encoding.
    void resource.yamlSpec;
    return resource;
  }

  /** A placeholder for a resource that does not exist, as used in some events. */
  static tombstone(namespace: string, type: string, id: string): RawResource {
    return new RawResource(tombstoneMetadata(namespace, type, id), NOTHING);
  }

  /**
   * The resource as field 1 of a message, which is how every reply and every event carries it. The
   * spec is a part of it, so that no byte is kept twice.
   */
  get message(): Uint8Array {
    const isWhole = this.messageSize === this.#memory.length;
    return isWhole ? this.#memory : this.#memory.subarray(this.#messageStart, this.#messageEnd);
  }

  /** The size of {@linkcode message} in bytes. */
  get messageSize(): number {
    return this.#messageEnd - this.#messageStart;
  }

  /** The resource in wire form. */
  get wire(): Uint8Array {
    return this.#memory.subarray(this.#start, this.#messageEnd);
  }

  /** The protobuf-encoded spec, as received or first encoded. Opaque for undeclared types. */
  get protoSpec(): Uint8Array {
    return this.#memory.subarray(this.#specStart, this.#specEnd);
  }

  /** Whether another resource has the same spec, in bytes and in text. */
  hasSpecOf(other: RawResource): boolean {
    const size = this.#specEnd - this.#specStart;
    if (size !== other.#specEnd - other.#specStart) return false;
    for (let at = 0; at < size; at++) {
      if (this.#memory[this.#specStart + at] !== other.#memory[other.#specStart + at]) return false;
    }
    return this.yamlSpec === other.yamlSpec;
  }

  /** The YAML of an undeclared or cached type, decoded on each call; empty otherwise. */
  get yamlSpec(): string {
    if (!this.#hasText) return "";
    return readYamlSpec(new ProtoReader(this.#memory, this.#start, this.#messageEnd));
  }

  /**
   * Decodes the spec and caches it. A kind has one schema, so one cache entry is enough. Decoded
   * messages are several times larger than their bytes, so large ones are weakly referenced and
   * small ones are evicted in FIFO order.
   */
  decode<S extends DescMessage>(schema: S): MessageShape<S> {
    const known = this.#decoded instanceof WeakRef ? this.#decoded.deref() : this.#decoded;
    if (known !== undefined) return known as MessageShape<S>;
    const spec = fromBinary(schema, this.protoSpec);
    const isSmall = this.#specEnd - this.#specStart <= SMALL_SPEC_BYTES &&
      this.messageSize <= 8 * SMALL_SPEC_BYTES;
    const [held] = inUse;
    const isAgain = this.#decoded !== undefined && this.messageSize <= MAX_IN_USE.bytes;
    if (isAgain && held.length < MAX_IN_USE.specs) held.push(spec);
    this.#decoded = isSmall ? spec : new WeakRef(spec);
    if (!isSmall) return spec;
    const ring = this.#hasText ? RINGS.withText : RINGS.plain;
    const oldest = ring.held[ring.next];
    if (oldest !== undefined) oldest.#decoded = undefined;
    ring.held[ring.next] = this;
    ring.next = (ring.next + 1) % ring.held.length;
    return spec;
  }
}
