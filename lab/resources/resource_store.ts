// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The resources of one machine in one boot: written by the machine, read and watched over its API.
 *
 * @module
 */

import { type DescMessage, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../lib/base/bytes.ts";
import type { Clock } from "../../lib/base/clock.ts";
import type { Instant } from "../../lib/cosi/resource.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { createStamp } from "../../lib/cosi/state/stamp.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import { MACHINE_KINDS, resourceDefinitions } from "./kinds.ts";
import { specYaml } from "./spec_yaml.ts";

/** A spec in protobuf and in YAML. */
export interface EncodedSpec {
  readonly protoSpec: Uint8Array;
  readonly yamlSpec: string;
}

/** A cache of YAML texts by type and protobuf bytes. Most specs are equal on all machines. */
const texts = new Map<string, string>();
const TEXTS_KEPT = 2_000;

/** Encodes a spec. */
export function encodeSpec<S extends DescMessage>(
  schema: S,
  spec: MessageShape<S>,
  yaml?: string,
): EncodedSpec {
  const protoSpec = toBinary(schema, spec);
  if (yaml !== undefined) return { protoSpec, yamlSpec: yaml };
  const key = `${schema.typeName} ${protoSpec.toBase64()}`;
  const yamlSpec = texts.get(key) ?? specYaml(schema, spec);
  if (texts.size >= TEXTS_KEPT) texts.clear();
  texts.set(key, yamlSpec);
  return { protoSpec, yamlSpec };
}

/** Options of {@linkcode ResourceStore.put}. */
export interface PutOptions {
  /** Overrides the YAML text that is generated from the message. */
  readonly yaml?: string;
  readonly namespace?: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

/** The number of events that are kept per type. This is the default of the COSI runtime. */
const HISTORY = { events: 100 };
const WRITER = { owner: "lab.MachineController" };

/** A machine's write access to its own resources. All writes are synchronous. */
export class ResourceStore {
  readonly state: StateCore;
  readonly #now: () => Instant;

  constructor(version: string, clock: Clock) {
    const options = { store: openMemoryStore(), clock, history: HISTORY };
    this.state = createState(options, resourceDefinitions(version));
    this.#now = createStamp(clock);
  }

  /** Writes a resource, and returns whether it changed. */
  put<S extends DescMessage>(
    type: string,
    id: string,
    schema: S,
    spec: MessageShape<S>,
    options: PutOptions = {},
  ): boolean {
    return this.putEncoded(type, id, encodeSpec(schema, spec, options.yaml), options);
  }

  /** Like `put`, with a pre-encoded spec that many machines share. */
  putEncoded(type: string, id: string, spec: EncodedSpec, options: PutOptions = {}): boolean {
    const { namespace = namespaceOf(type), annotations = {} } = options;
    const old = this.state.peek({ namespace, type, id });
    if (old !== undefined && sameSpec(old, spec)) return false;
    const before = old?.metadata ?? newMetadata({ namespace, type }, id);
    const draft = { ...spec, metadata: { ...before, annotations, updated: this.#now() } };
    if (old === undefined) this.state.createNow(draft, WRITER);
    else this.state.updateNow(draft, WRITER);
    return true;
  }

  /** The version of a resource, as Talos writes it into annotations. */
  versionOf(type: string, id: string): string {
    return String(
      this.state.peek({ namespace: namespaceOf(type), type, id })?.metadata.version ?? 0,
    );
  }

  /** Removes a resource if it is there. */
  remove(type: string, id: string, namespace: string = namespaceOf(type)): void {
    const ref = { namespace, type, id };
    if (this.state.peek(ref) !== undefined) void this.state.destroy(ref, WRITER);
  }
}

function namespaceOf(type: string): string {
  const kind = MACHINE_KINDS.get(type);
  if (kind === undefined) throw new TypeError(`unknown machine resource type "${type}"`);
  return kind.namespace;
}

function sameSpec(a: EncodedSpec, b: EncodedSpec): boolean {
  if (a.yamlSpec !== b.yamlSpec) return false;
  return isSameBytes(a.protoSpec, b.protoSpec);
}
