// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hashes the inputs of a controller, so that machines with equal inputs share one result. @module */

import { createHash } from "node:crypto";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";

/** Most inputs are the same objects for all machines of a cluster. */
const OF_SPECS = new WeakMap<object, string>();

/** Hashes a value. Of the resources in it, only the labels, annotations, phase and spec count. */
export function digestOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value, comparable) ?? "").digest("base64");
}

function comparable(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (value instanceof Uint8Array) return createHash("sha256").update(value).digest("base64");
  if (value instanceof Map || value instanceof Set) return [...value];
  if (!isResource(value)) return value;
  const { metadata: { labels, annotations, phase }, spec } = value;
  const digest = OF_SPECS.get(spec) ?? digestOf(spec);
  OF_SPECS.set(spec, digest);
  return [labels, annotations, phase, digest];
}

function isResource(value: unknown): value is Resource<ResourceType> {
  return typeof value === "object" && value !== null && "metadata" in value && "spec" in value &&
    typeof value.spec === "object";
}
