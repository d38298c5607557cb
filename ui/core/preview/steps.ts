// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the steps of a change: resource writes (create, update, delete) and API calls. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { Lookup } from "../../../lib/cosi/lookup.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { tombstoneMetadata } from "../../../lib/cosi/state/tombstone.ts";
import type { Api } from "../connection/api.ts";

/** What a page can render. Preact's own type would bring the DOM's globals to every importer. */
export type Markup = object | string | number | bigint | boolean | null | undefined;

/** A resource write. A creation has no `before`, and a deletion has no `after`. */
export interface Write {
  readonly type: ResourceType;
  readonly id: string;
  /** The host name, if the ID belongs to a machine. */
  readonly name?: string;
  readonly before?: Resource<ResourceType>;
  readonly after?: Resource<ResourceType>;
}

/** A step that is not a resource write. Its result is shown after it has run. */
interface Call {
  readonly text: string;
  /** The writes that the server makes for it, each with a unified diff. */
  readonly parts?: readonly { readonly text: string; readonly diff: string }[];
  run(api: Api): Promise<Markup | void>;
}

/** One part of a change. */
export type Step = Write | Call;

interface Content<T extends ResourceType> {
  readonly spec?: MessageInitShape<T["schema"]> | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly annotations?: Readonly<Record<string, string>> | undefined;
}

function changed<T extends ResourceType>(
  type: T,
  from: Resource<ResourceType>,
  content: Content<T>,
): Resource<ResourceType> {
  const { labels = from.metadata.labels, annotations = from.metadata.annotations, spec } = content;
  return {
    metadata: { ...from.metadata, labels, annotations },
    spec: spec === undefined ? from.spec : create(type.schema, spec),
  };
}

/** Creates a resource that must not exist yet. */
export function creation<T extends ResourceType>(type: T, id: string, content: Content<T>): Write {
  const blank = {
    metadata: tombstoneMetadata(type.namespace, type.type, id),
    spec: create(type.schema),
  };
  return { type, id, after: changed(type, blank, content) };
}

/** Updates a resource from the version that was read. Omitted fields are kept. */
export function update<T extends ResourceType>(
  type: T,
  stored: Resource<T>,
  content: Content<T>,
): Write {
  return { type, id: stored.metadata.id, before: stored, after: changed(type, stored, content) };
}

/** Deletes a resource. The server completes the deletion even if the page is closed. */
export function removal<T extends ResourceType>(type: T, stored: Resource<T>): Write {
  return { type, id: stored.metadata.id, before: stored };
}

/** Creates the resource, or updates it if it exists. */
export async function put<T extends ResourceType>(
  api: Lookup,
  type: T,
  id: string,
  content: Content<T>,
): Promise<Write> {
  const stored = await api.find(type, id);
  return stored === undefined ? creation(type, id, content) : update(type, stored, content);
}

/** Creates a call step. `text` is a short imperative description. */
export function call(text: string, run: Call["run"]): Step {
  return { text, run };
}

/** Whether a step writes a resource. */
export function isWrite(step: Step): step is Write {
  return "type" in step;
}

/** Returns a short title for a step. */
export function titleOf(step: Step): string {
  if (!isWrite(step)) return step.text;
  const verb = !step.before ? "Create" : step.after ? "Update" : "Delete";
  return `${verb} ${step.type.display.displayType} ${step.name ? `of ${step.name}` : step.id}`;
}
