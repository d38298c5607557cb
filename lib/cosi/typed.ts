// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Typed helpers to read and write resources, used by the controller engine, the server and the CLI.
 *
 * `peekResource` and `listResources` are synchronous and need the in-process state. All others also
 * work over gRPC.
 *
 * @module
 */

import type { Lookup } from "./lookup.ts";
import { create, equals, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { Awaitable } from "../base/awaitable.ts";
import { isSameBytes } from "../base/bytes.ts";
import { systemClock } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import {
  type Kind,
  type Metadata,
  type Ref,
  refOf,
  type Resource,
  type ResourceType,
} from "./resource.ts";
import type { StateCore } from "./state/core.ts";
import type { LabelTerm } from "./state/label_query.ts";
import type { RawResource } from "./state/raw_resource.ts";
import { sameRecord } from "./state/same_record.ts";
import { createStamp } from "./state/stamp.ts";
import type { ResourceDraft, Selection, State } from "./state/state.ts";
import { tombstoneMetadata } from "./state/tombstone.ts";

/** Synchronous read access to the in-process state. */
export type StateView =
  & Pick<StateCore, "peek" | "snapshot">
  & Partial<Pick<StateCore, "isRemovalPending">>;

/** The parts of a resource that a writer sets. */
export interface Content<T extends ResourceType> {
  readonly spec: MessageInitShape<T["schema"]>;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}

const now = createStamp(systemClock);

/** The metadata of a resource that is yet to be created. */
export function newMetadata({ namespace, type }: Kind, id: string): Metadata {
  return tombstoneMetadata(namespace, type, id);
}

/** Encodes content for a write. Omitted labels and annotations are taken from `metadata`. */
export function draftOf<T extends ResourceType>(
  { schema }: T,
  metadata: Metadata,
  { spec, labels = metadata.labels, annotations = metadata.annotations }: Content<T>,
): ResourceDraft {
  const protoSpec = toBinary(schema, create(schema, spec));
  return { metadata: { ...metadata, labels, annotations }, protoSpec, yamlSpec: "" };
}

/** Decodes a stored resource with the schema of its type. */
export function decoded<T extends ResourceType>(type: T, raw: RawResource): Resource<T> {
  return { metadata: raw.metadata, spec: raw.decode<T["schema"]>(type.schema) };
}

/** Whether writing the draft would change nothing. */
export function hasContent(
  { schema }: ResourceType,
  stored: RawResource,
  { metadata: { labels, annotations }, protoSpec }: ResourceDraft,
): boolean {
  if (!sameRecord(stored.metadata.labels, labels)) return false;
  if (!sameRecord(stored.metadata.annotations, annotations)) return false;
  const before = stored.protoSpec;
  if (before.length !== protoSpec.length) return false;
  // Map entries can be encoded in any order, so different bytes may hold an equal spec.
  return isSameBytes(before, protoSpec) ||
    equals(schema, stored.decode(schema), fromBinary(schema, protoSpec));
}

/** Selects resources with all of these labels that match the further terms. Empty selects all. */
export function selectionOf(
  labels: Readonly<Record<string, string>>,
  further: readonly LabelTerm[] = [],
): Selection {
  const terms: LabelTerm[] = [];
  for (const key in labels) {
    terms.push({ key, op: "equal", values: [labels[key] ?? ""], invert: false });
  }
  for (const term of further) terms.push(term);
  return terms.length === 0 ? {} : { labelQueries: [{ terms }] };
}

/** Reads a resource of any type, or `undefined` if it is missing. Synchronous in process. */
export function findRaw(
  state: Pick<State, "get"> & Partial<StateView>,
  ref: Ref,
): Awaitable<RawResource | undefined> {
  if (state.peek !== undefined) return state.peek(ref);
  return state.get(ref).catch((error) => {
    if (codeOf(error) === "notFound") return undefined;
    throw error;
  });
}

/** The resource, `undefined` when it is not there. */
export async function findResource<T extends ResourceType>(
  state: Pick<State, "get">,
  type: T,
  id: string,
): Promise<Resource<T> | undefined> {
  const raw = await findRaw(state, refOf(type, id));
  return raw && decoded(type, raw);
}

/** The selected resources of a type, sorted by ID. */
export async function findResources<T extends ResourceType>(
  state: Pick<State, "list">,
  type: T,
  selection: Selection = {},
): Promise<Resource<T>[]> {
  return (await state.list(type, selection)).map((raw) => decoded(type, raw));
}

/** The resource at this moment, `undefined` when it is not there. */
export function peekResource<T extends ResourceType>(
  state: StateView,
  type: T,
  id: string,
): Resource<T> | undefined {
  const raw = state.peek(refOf(type, id));
  return raw && decoded(type, raw);
}

/** The resources of a type at this moment whose labels have these values, sorted by ID. */
export function listResources<T extends ResourceType>(
  state: StateView,
  type: T,
  labels: Readonly<Record<string, string>> = {},
): readonly Resource<T>[] {
  return state.snapshot(type, selectionOf(labels)).map((raw) => decoded(type, raw));
}

/**
 * Creates a resource, by default without an owner.
 *
 * @throws CodedError `alreadyExists` if a resource with this ID exists.
 */
export async function createResource<T extends ResourceType>(
  state: State,
  type: T,
  id: string,
  content: Content<T>,
  owner = "",
): Promise<void> {
  await state.create(draftOf(type, newMetadata(type, id), content), { owner });
}

/**
 * Replaces the content of a previously read resource. Omitted labels and annotations are kept.
 *
 * @throws CodedError `conflict` if the resource has changed since it was read.
 */
export async function replaceResource<T extends ResourceType>(
  state: State,
  type: T,
  { metadata }: Resource<T>,
  content: Content<T>,
): Promise<void> {
  await state.update(draftOf(type, metadata, content), { owner: metadata.owner });
}

/**
 * Creates a resource, or replaces spec, labels and annotations of the stored one where they differ.
 *
 * @param owner The writer that the resource has or gets; none by default.
 * @throws CodedError `conflict` while a resource that is being removed still has finalizers.
 */
export async function putResource<T extends ResourceType>(
  state: State,
  type: T,
  { id, spec, labels = {}, annotations = {} }: Content<T> & { readonly id: string },
  owner = "",
): Promise<void> {
  const content = { spec, labels, annotations };
  const stored = await findRaw(state, refOf(type, id));
  if (stored?.metadata.phase === "running") {
    const draft = draftOf(type, stored.metadata, content);
    if (!hasContent(type, stored, draft)) await state.update(draft, { owner });
    return;
  }
  // The resource is being deleted but is wanted again, so recreate it.
  if (stored !== undefined) await state.destroy(stored.metadata, { owner: stored.metadata.owner });
  // The state keeps the creator's `updated` time, and clients show it.
  const metadata = { ...newMetadata(type, id), updated: now() };
  await state.create(draftOf(type, metadata, content), { owner });
}

/** Deletes a resource if it exists. If it has finalizers, it is only marked for deletion. */
export async function removeResource(
  state: State,
  type: ResourceType,
  id: string,
  owner = "",
): Promise<void> {
  const ref = refOf(type, id);
  try {
    if (await state.teardown(ref, { owner })) await state.destroy(ref, { owner });
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

/** Reads a state for code that the web interface shares. */
export function lookupOf(state: State): Lookup {
  return {
    find: (type, id) => findResource(state, type, id),
    list: (type, labels) => findResources(state, type, selectionOf(labels ?? {})),
  };
}
