// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists and watches a collection of Kubernetes objects. @module */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { splitLines } from "../../lib/base/lines.ts";
import { readText } from "../../lib/rpc/http1/client.ts";
import { type CallOptions, type KubernetesCaller, SLOW_CALL_MS } from "./caller.ts";
import { type Collection, reducePage } from "./collections.ts";
import { asText, asTree, asTrees, parseTree, type Tree } from "./objects.ts";
import { assertSuccess } from "./api_errors.ts";
import type { KubernetesTarget } from "./target.ts";

/** A watch event. */
export type ObjectEvent =
  /** The full list: the first event, and again after a gap. */
  | { readonly kind: "all"; readonly objects: readonly Tree[] }
  | { readonly kind: "changed" | "removed"; readonly object: Tree };

/** Options of a watch. */
export interface WatchOptions {
  readonly signal: AbortSignal;
  /** Lists the API server's watch cache instead of etcd. */
  readonly isFromCache?: boolean | undefined;
}

/** Objects in one page of a list. */
const PAGE = 500;

/** The server ends each watch after this time, so a hanging connection is detected soon after. */
const WATCH_SECONDS = 240;

const GRACE_MS = 10_000;

/** The delay between two watches. It prevents a busy loop if the server ends them at once. */
const PAUSE_MS = 1_000;

/** The largest event that is read, in characters. */
const MAX_EVENT = 4 * 1024 * 1024;

/** One page of a list. */
export interface Page {
  readonly objects: readonly Tree[];
  readonly version: string;
  /** The token of the next page; empty for the last one. */
  readonly next: string;
}

interface Form {
  readonly isMetadataOnly?: boolean | undefined;
}

type ListOptions =
  & CallOptions
  & Form
  & Pick<WatchOptions, "isFromCache">
  & { readonly limit?: number };

function acceptMetadata(kind: "PartialObjectMetadata" | "PartialObjectMetadataList") {
  return { accept: `application/json;as=${kind};g=meta.k8s.io;v=v1` };
}

/** The path, ready for a further parameter. */
export function asQuery(path: string): string {
  return `${path}${path.includes("?") ? "&" : "?"}`;
}

/** Reads the page with this token, or the first one; `path` ends in `?` or `&`. */
export async function readPage(
  caller: Pick<KubernetesCaller, "call">,
  target: KubernetesTarget,
  path: string,
  token: string,
  { isFromCache, isMetadataOnly, limit = PAGE, ...options }: ListOptions,
): Promise<Page> {
  const from = token
    ? `&continue=${encodeURIComponent(token)}`
    : isFromCache && "&resourceVersion=0";
  const reply = await caller.call(target, {
    method: "GET",
    target: `${path}limit=${limit}${from || ""}`,
    // The API server compresses only large replies. The tunnel costs more CPU than decompression.
    headers: {
      "accept-encoding": "gzip",
      ...isMetadataOnly && acceptMetadata("PartialObjectMetadataList"),
    },
  }, { timeoutMs: SLOW_CALL_MS, ...options });
  assertSuccess(`read ${path.split("?", 1)[0]}`, target, reply);
  const { items, metadata } = parseTree(reply.text);
  const { resourceVersion, continue: next } = asTree(metadata);
  return { objects: asTrees(items), version: asText(resourceVersion), next: asText(next) };
}

/** Reads a collection page by page; `path` ends in `?` or `&`. */
export async function listObjects(
  caller: Pick<KubernetesCaller, "call">,
  target: KubernetesTarget,
  path: string,
  options: ListOptions = {},
): Promise<{ readonly objects: Tree[]; readonly version: string }> {
  const objects: Tree[] = [];
  for (let next = "";;) {
    const page = await readPage(caller, target, path, next, options);
    for (const item of page.objects) objects.push(item);
    next = page.next;
    if (next === "") return { objects, version: page.version };
  }
}

/** Reads a collection, and reduces each page before it asks for the next. */
export async function listPages<T>(
  caller: Pick<KubernetesCaller, "call">,
  target: KubernetesTarget,
  collection: Collection<T>,
  options: CallOptions,
): Promise<T[]> {
  const objects: T[] = [];
  const { path, isMetadataOnly } = collection;
  let next = "";
  do {
    const page = await readPage(caller, target, asQuery(path), next, {
      ...options,
      isMetadataOnly,
    });
    for (const each of reducePage(collection, page.objects)) objects.push(each);
    next = page.next;
  } while (next !== "");
  return objects;
}

/** Yields all objects and then each change, until the signal aborts. Throws when the API fails. */
export async function* watchObjects(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  path: string,
  { clock, signal, isFromCache }: WatchOptions & { readonly clock: Clock },
): AsyncGenerator<ObjectEvent, void, undefined> {
  while (!signal.aborted) {
    const list = await listObjects(caller, target, path, { signal, isFromCache });
    // Empty the list, or the objects would stay in memory as long as the watch runs.
    yield { kind: "all", objects: list.objects.splice(0) };
    let version = list.version || "0";
    while (version !== "" && !signal.aborted) {
      const limit = AbortSignal.timeout(WATCH_SECONDS * 1_000 + GRACE_MS);
      version = yield* watchOnce(caller, target, path, version, {
        signal: AbortSignal.any([signal, limit]),
        seconds: WATCH_SECONDS,
      });
      await clock.sleep(PAUSE_MS, signal);
    }
  }
}

/**
 * Runs one watch. Returns the resource version to resume from, or an empty string if it has
 * expired.
 */
export async function* watchOnce(
  caller: Pick<KubernetesCaller, "stream">,
  target: KubernetesTarget,
  collection: string,
  from: string,
  { signal, seconds, isMetadataOnly }: Form & {
    readonly signal: AbortSignal;
    readonly seconds: number;
  },
): AsyncGenerator<Exclude<ObjectEvent, { kind: "all" }>, string, undefined> {
  const query = `watch=1&allowWatchBookmarks=true&timeoutSeconds=${seconds}`;
  const path = `${collection}${query}&resourceVersion=${encodeURIComponent(from)}`;
  const response = await caller.stream(target, {
    method: "GET",
    target: path,
    ...isMetadataOnly && { headers: acceptMetadata("PartialObjectMetadata") },
  }, { signal });
  if (response.status !== 200) {
    // Reading the whole body releases the connection.
    const reply = { status: response.status, text: await readText(response, MAX_EVENT) };
    if (reply.status !== 410) assertSuccess(`watch ${collection.split("?", 1)[0]}`, target, reply);
    return "";
  }
  let version = from;
  try {
    for await (const line of linesOf(response.body)) {
      const event = parseTree(line);
      const object = asTree(event.object);
      // The resource version has expired or the watch failed, so the collection is listed again.
      if (event.type === "ERROR") return "";
      version = asText(asTree(object.metadata).resourceVersion) || version;
      if (event.type === "DELETED") yield { kind: "removed", object };
      else if (event.type !== "BOOKMARK") yield { kind: "changed", object };
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return version;
}

async function* linesOf(
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<string, void, undefined> {
  const tooLong = (): Error =>
    new CodedError(
      "resourceExhausted",
      "An event of the Kubernetes API is too large for Batuta to read from the watch stream",
    );
  for await (const lines of splitLines(body, { maxLength: MAX_EVENT, tooLong, rest: "never" })) {
    yield* lines.filter((line) => line.trim() !== "");
  }
}
