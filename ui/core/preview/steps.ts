// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a change consists of: writes of resources, and calls. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { ReactNode } from "react";
import type { Lookup } from "../../../cosi/lookup.ts";
import type { Resource, ResourceType } from "../../../cosi/resource.ts";
import { tombstoneMetadata } from "../../../cosi/state/tombstone.ts";
import type { Api } from "../connection/api.ts";

/** A creation has no `before`, a removal no `after`. */
export interface Write {
  readonly type: ResourceType;
  readonly id: string;
  /** What people call the machine of that ID. */
  readonly name?: string;
  readonly before?: Resource<ResourceType>;
  readonly after?: Resource<ResourceType>;
}

/** What is no write. Its result is shown once it is made. */
interface Call {
  readonly text: string;
  run(api: Api): Promise<ReactNode | void>;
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

/** Makes a resource that must not exist yet. */
export function creation<T extends ResourceType>(type: T, id: string, content: Content<T>): Write {
  const blank = {
    metadata: tombstoneMetadata(type.namespace, type.type, id),
    spec: create(type.schema),
  };
  return { type, id, after: changed(type, blank, content) };
}

/** Changes a resource as it was read; what is left out stays. */
export function update<T extends ResourceType>(
  type: T,
  stored: Resource<T>,
  content: Content<T>,
): Write {
  return { type, id: stored.metadata.id, before: stored, after: changed(type, stored, content) };
}

/** Removes a resource; the server goes on with that when the page is closed. */
export function removal<T extends ResourceType>(type: T, stored: Resource<T>): Write {
  return { type, id: stored.metadata.id, before: stored };
}

/** A creation or an update, whichever it takes. */
export async function put<T extends ResourceType>(
  api: Lookup,
  type: T,
  id: string,
  content: Content<T>,
): Promise<Write> {
  const stored = await api.find(type, id);
  return stored === undefined ? creation(type, id, content) : update(type, stored, content);
}

/** A call, under a short sentence in the imperative. */
export function call(text: string, run: Call["run"]): Step {
  return { text, run };
}

/** Whether a step writes a resource. */
export function isWrite(step: Step): step is Write {
  return "type" in step;
}

/** A step in a few words. */
export function titleOf(step: Step): string {
  if (!isWrite(step)) return step.text;
  const verb = !step.before ? "Create" : step.after ? "Update" : "Delete";
  return `${verb} ${step.type.display.displayType} ${step.name ? `of ${step.name}` : step.id}`;
}
