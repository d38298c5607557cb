// SPDX-License-Identifier: AGPL-3.0-or-later

/** The routes that read, watch and write the resources of every type in the catalogue. @module */

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { decodeEvents } from "../../lib/cosi/remote/event_wire.ts";
import { writeListRequest, writeWatchRequest } from "../../lib/cosi/remote/request_wire.ts";
import { type Ref, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { compareCodePoints } from "../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../lib/cosi/state/label_selector.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { notFound } from "../../lib/cosi/state/rules.ts";
import type { Selection } from "../../lib/cosi/state/state.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import { MetadataSchema, State } from "../../proto/gen/cosi/resource_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { isRemovable } from "../api/removals.ts";
import {
  applyChange,
  applyChanges,
  deletionOf,
  replyOf,
  resultSchema,
  WRITE_QUERY,
  writeOf,
} from "./changes.ts";
import { refuseUnlock } from "./cluster_lock.ts";
import { invalid, isObject, readObject, readVersion } from "./decode.ts";
import { DEFAULT_LIMIT } from "./query.ts";
import {
  type ApiRequest,
  getResource,
  type Operation,
  pathOf,
  type Reply,
  type Route,
} from "./route.ts";
import { type Schema, type Schemas, TEXT } from "./schemas.ts";
import { findType, getType, pathNameOf } from "./types_by_name.ts";

/** A page ends early when its encoded resources reach this size. */
const PAGE_BYTES = 8 << 20;

const PATCH_ATTEMPTS = 5;

/** The resource that the parameters `type` and `id` of a path name. */
export function refIn(request: ApiRequest): Ref {
  return refOf(getType(request.param("type"), "notFound"), request.param("id"));
}

function selectionIn({ query: { selector } }: ApiRequest): Selection {
  return selector ? { labelQueries: [parseNewSelector(selector)] } : {};
}

function toToken(bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}

function fromToken(name: string, token: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(token, { alphabet: "base64url" });
  } catch {
    throw invalid(`the query parameter "${name}" is not a value that the server has sent`);
  }
}

/** The state service streams in the order of IDs, so a page is the part after the previous ID. */
async function list(request: ApiRequest, type: ResourceType): Promise<Reply> {
  const { limit = DEFAULT_LIMIT, continue: token = "" } = request.query;
  const after = new TextDecoder("utf-8", { ignoreBOM: true }).decode(fromToken("continue", token));
  const items: JsonValue[] = [];
  let [bytes, lastId] = [0, ""];
  const encode = () => writeListRequest(type, selectionIn(request));
  for await (const reply of request.open(pathOf(State.method.list), encode)) {
    const resource = RawResource.fromMessage(reply);
    if (compareCodePoints(resource.metadata.id, after) <= 0) continue;
    if (items.length >= limit || bytes >= PAGE_BYTES) {
      return { json: { items, continue: toToken(new TextEncoder().encode(lastId)) } };
    }
    items.push(request.encoder.resource(resource));
    [bytes, lastId] = [bytes + reply.length, resource.metadata.id];
  }
  return { json: { items } };
}

async function* watch(
  request: ApiRequest,
  type: ResourceType,
): AsyncIterable<JsonValue | undefined> {
  const { bookmark } = request.query;
  const encode = () =>
    writeWatchRequest(type, {
      ...selectionIn(request),
      ...bookmark ? { startFromBookmark: fromToken("bookmark", bookmark) } : {
        bootstrapContents: true,
      },
    });
  for await (const reply of request.open(pathOf(State.method.watch), encode)) {
    if (reply.length === 0) yield undefined;
    for (const { type, resource, bookmark, error } of decodeEvents(reply)) {
      if (type === "errored") throw new CodedError("aborted", error ?? "The watch has failed");
      if (type === "noop") continue;
      yield {
        type,
        ...type !== "bootstrapped" && { resource: request.encoder.resource(resource) },
        ...bookmark && { bookmark: toToken(bookmark) },
      };
    }
  }
}

function listOrWatch(request: ApiRequest): Reply | Promise<Reply> {
  const { query } = request;
  const type = getType(request.param("type"), "notFound");
  const [unused] = (query.watch ? ["limit", "continue"] : ["bookmark"])
    .filter((name) => name in query);
  if (unused !== undefined) {
    throw invalid(`"${unused}" ${query.watch ? "does not work with" : "needs"} watch=true`);
  }
  return query.watch ? { lines: watch(request, type) } : list(request, type);
}

/** The change for a body. Only the spec, labels and annotations are written. */
function changeOf(ref: Ref, body: JsonObject): Change {
  const given = readObject(body.metadata ?? {}, "metadata", Object.keys(MetadataSchema.field));
  for (const [name, wanted] of Object.entries(ref)) {
    const value = given[name] ?? wanted;
    if (value === wanted || name === "type" && findType(`${value}`)?.type === wanted) continue;
    throw invalid(`"metadata.${name}" must be "${wanted}" as in the URL, or be left out`);
  }
  // A body that lacks its spec by mistake would otherwise erase the stored one.
  readObject(body, "", ["metadata", "spec"]);
  if (!isObject(body.spec)) throw invalid('"spec" must be an object; to keep it, use PATCH');
  const { labels = {}, annotations = {} } = given;
  const version = readVersion(given.version);
  return writeOf(version === undefined ? "APPLY" : version === 0 ? "CREATE" : "UPDATE", {
    metadata: { ...ref, labels, annotations, version: version ?? 0 },
    spec: body.spec,
  });
}

async function put(request: ApiRequest): Promise<Reply> {
  const change = () => changeOf(refIn(request), request.body());
  if (findType(request.param("type"))?.type === Cluster.type) {
    await refuseUnlock(request, () => [change()]);
  }
  return await applyChange(request, change);
}

/** Applies a JSON merge patch (RFC 7396). */
function merged(target: JsonValue | undefined, patch: JsonObject): JsonObject {
  const result = new Map(Object.entries(isObject(target) ? target : {}));
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) result.delete(key);
    else result.set(key, isObject(value) ? merged(result.get(key), value) : value);
  }
  return Object.fromEntries(result);
}

/** Without a version in the body, the patch is repeated if another writer was faster. */
async function patch(request: ApiRequest): Promise<Reply> {
  const ref = refIn(request);
  let stored = await getResource(request, ref);
  const body = request.body();
  const given = readVersion(isObject(body.metadata) ? body.metadata.version : undefined);
  for (let attempt = 1;; attempt++) {
    const { version } = stored.metadata;
    const patched = merged(request.encoder.resource(stored), body);
    const wanted = merged(patched, { metadata: { version: given ?? version } });
    try {
      return await applyChange(request, () => changeOf(ref, wanted));
    } catch (error) {
      const isConflict = error instanceof CodedError &&
        (error.code === "failedPrecondition" || error.code === "aborted");
      if (!isConflict || given !== undefined || attempt === PATCH_ATTEMPTS) throw error;
      stored = await getResource(request, ref);
      if (stored.metadata.version === version) throw error;
    }
  }
}

async function remove(request: ApiRequest): Promise<Reply> {
  const ref = refIn(request);
  const plan = await applyChanges(request, () => [deletionOf(ref)]);
  const isMissing = plan.resources[0]?.outcome === "unchanged" &&
    plan.preview?.versions[0]?.version === 0;
  if (isMissing) throw notFound(ref);
  return replyOf(request, plan);
}

/** The schema of a line of a watch. */
function eventSchema(schemas: Schemas, resource: Schema): Schema {
  return schemas.object({
    type: { type: "string", enum: ["created", "updated", "destroyed", "bootstrapped"] },
    resource,
    bookmark: TEXT,
  }, ["resource", "bookmark"]);
}

/** The types that have operations in the OpenAPI document. */
export const READABLE_TYPES = CATALOGUE.filter(({ access }) => access !== "hidden");

function isWritable({ access }: ResourceType): boolean {
  return typeof access === "object";
}

/** A route with one operation for each of the types. */
function typedRoute(
  route: Omit<Route, "describe">,
  [verb, summary]: readonly [string, string],
  types: readonly ResourceType[],
  describe: (schemas: Schemas, type: ResourceType) => Partial<Operation>,
): Route {
  return {
    ...route,
    describe: (schemas) =>
      types.map((type) => ({
        id: `${verb}.${pathNameOf(type)}`,
        tag: "resources",
        summary: summary.replace("TYPE", type.display.displayType),
        path: route.path.replace("{type}", pathNameOf(type)),
        ...describe(schemas, type),
      })),
  };
}

const ONE = "/resources/{type}/{id}";

/** The routes. */
export const RESOURCE_ROUTES: readonly Route[] = [
  typedRoute(
    {
      method: "GET",
      path: "/resources/{type}",
      query: ["selector", "limit", "continue", "watch", "bookmark", "timeoutSeconds"],
      run: listOrWatch,
    },
    ["list", "Lists or watches the resources of the type TYPE"],
    READABLE_TYPES,
    (schemas, type) => ({
      reply: schemas.object({
        items: { type: "array", items: schemas.resource(type) },
        continue: TEXT,
      }, ["continue"]),
      line: eventSchema(schemas, schemas.resource(type)),
    }),
  ),
  typedRoute(
    {
      method: "GET",
      path: ONE,
      query: [],
      run: async (request) => ({
        json: request.encoder.resource(await getResource(request, refIn(request))),
      }),
    },
    ["get", "Reads one TYPE"],
    READABLE_TYPES,
    (schemas, type) => ({ reply: schemas.resource(type) }),
  ),
  typedRoute(
    {
      method: "PUT",
      path: ONE,
      query: WRITE_QUERY,
      hasBody: true,
      run: put,
    },
    ["apply", "Creates one TYPE, or replaces its spec, labels and annotations"],
    READABLE_TYPES.filter(isWritable),
    (schemas, type) => ({
      body: { ...schemas.resource(type), required: ["spec"] },
      reply: resultSchema(schemas),
      mayCreate: true,
    }),
  ),
  typedRoute(
    { method: "PATCH", path: ONE, query: WRITE_QUERY, hasBody: true, run: patch },
    ["patch", "Changes some fields of one TYPE with a JSON merge patch"],
    READABLE_TYPES.filter(isWritable),
    (schemas) => ({
      body: schemas.object({ metadata: { type: "object" }, spec: { type: "object" } }),
      reply: resultSchema(schemas),
    }),
  ),
  typedRoute(
    { method: "DELETE", path: ONE, query: WRITE_QUERY, run: remove },
    ["delete", "Starts the deletion of one TYPE"],
    READABLE_TYPES.filter((type) => isWritable(type) || isRemovable(type)),
    (schemas) => ({ reply: resultSchema(schemas) }),
  ),
];
