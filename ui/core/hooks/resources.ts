// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks that watch resources and re-render when they change. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { useMemo } from "react";
import type { Kind, Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { ResourceSchema } from "../../../proto/gen/cosi/resource_pb.ts";
import { decode, fromWire, type Undecoded } from "../connection/api.ts";
import type { Topic } from "../connection/live.ts";
import type { Remote } from "../connection/remote.ts";
import { compareNames } from "../text/order.ts";
import { useTopic } from "./topic.ts";

interface Query {
  readonly id?: string | undefined;
  /** Required labels, or a label selector in the syntax of `ctl get -l`. */
  readonly labels?: Readonly<Record<string, string>> | string | undefined;
  readonly limit?: number | undefined;
  readonly namespace?: string | undefined;
}

function topicOf<R>(
  kind: Kind,
  query: Query,
  form: "typed" | "raw",
  read: (raw: Undecoded) => R,
): Topic<readonly R[]> {
  const { id = "", labels = "", limit = 0, namespace = kind.namespace } = query;
  const selector = typeof labels === "string"
    ? labels
    : Object.entries(labels).map(([key, value]) => value === "" ? key : `${key}=${value}`).join();
  const value = {
    type: kind.type,
    namespace,
    id,
    labels: selector,
    limit,
    omitsYaml: form === "typed",
  };
  return {
    name: form + JSON.stringify(value),
    what: { case: "resources", value },
    begin() {
      let all = new Map<string, R>();
      let isSorted = true;
      return {
        take(content) {
          if (content.case !== "resources") return;
          for (const id of content.value.removed) all.delete(id);
          for (const bytes of content.value.resources) {
            const raw = fromWire(fromBinary(ResourceSchema, bytes));
            isSorted &&= all.has(raw.metadata.id);
            all.set(raw.metadata.id, read(raw));
          }
        },
        value() {
          if (!isSorted) all = new Map([...all].sort(([a], [b]) => compareNames(a, b)));
          isSorted = true;
          return [...all.values()];
        },
      };
    },
  };
}

/** Watches the resources of a type, sorted by ID. */
export function useResources<T extends ResourceType>(
  type: T | undefined,
  query: Query = {},
): Remote<readonly Resource<T>[]> {
  return useTopic(type && topicOf(type, query, "typed", (raw) => decode(type, raw)));
}

/** Like `useResources`, but without decoding, for a type whose schema is not loaded. */
export function useRawResources(
  kind: Kind | undefined,
  query: Query = {},
): Remote<readonly Undecoded[]> {
  return useTopic(kind && topicOf(kind, query, "raw", (raw) => raw));
}

/** Watches one resource. It has no value while it does not exist. */
export function useExisting<T extends ResourceType>(
  type: T,
  id: string | undefined,
): Remote<Resource<T>> {
  const all = useResources(id ? type : undefined, { id });
  return { ...all, value: all.value?.[0] };
}

/**
 * Watches the subject of a page. After its deletion the status is `gone` and the last value is kept,
 * so the caller must show the status, as `Load` does.
 */
export function useResource<T extends ResourceType>(
  type: T,
  id: string | undefined,
): Remote<Resource<T>> {
  return useLastKnown(useExisting(type, id), `${type.type}/${id}`);
}

/** Keeps the last value after the item identified by `name` is deleted, with status `gone`. */
export function useLastKnown<T>(remote: Remote<T>, name: string): Remote<T> {
  const kept = useMemo<{ value?: T }>(() => ({}), [name]);
  if (remote.value !== undefined) kept.value = remote.value;
  const isGone = remote.status === "ready" && remote.value === undefined && "value" in kept;
  return isGone ? { ...remote, value: kept.value, status: "gone" } : remote;
}
