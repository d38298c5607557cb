// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads collections that grow with a cluster. Each object is reduced to the fields that the server
 * uses as its page arrives, so a decision can only read a field that its type declares.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import type { CallOptions } from "./caller.ts";
import type { Tree } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** The objects at an API path, and what is kept of them. */
export interface Collection<T> {
  readonly path: string;
  /** Absent for an object of which nothing is kept. */
  read(object: Tree): T | undefined;
  /** It is read repeatedly, so the server keeps a large one current with a watch. */
  readonly isCached?: boolean;
  /** The API server sends only the `metadata` of each object. */
  readonly isMetadataOnly?: boolean;
}

/** Returns the objects at an API path. It throws a `CodedError`, with `notFound` for 404. */
export interface ListObjects {
  (path: string): Promise<readonly Tree[]>;
  /** Holds only one page of whole objects at a time. */
  readonly reduced?: <T>(collection: Collection<T>) => Promise<readonly T[]>;
}

/** The calls that list objects. */
export interface ListCalls {
  /** The objects of a collection, such as `/apis/apps/v1/deployments`. Throws `notFound`. */
  list(target: KubernetesTarget, path: string, options?: CallOptions): Promise<readonly Tree[]>;
  /** The same, reduced. A cached collection may be some seconds old. */
  listReduced?<T>(
    target: KubernetesTarget,
    collection: Collection<T>,
    options?: CallOptions,
  ): Promise<readonly T[]>;
}

/** A collection with fewer objects is listed for each read. */
export const MIN_CACHED = 100;

/** Whether the result of a read may come from the cache, and so lag behind the cluster. */
export function mayLag(objects: readonly unknown[]): boolean {
  return objects.length >= MIN_CACHED;
}

/** Lists the objects of one cluster. */
export function listerOf(
  kubernetes: ListCalls,
  target: KubernetesTarget,
  options: CallOptions,
): ListObjects {
  const { listReduced } = kubernetes;
  return Object.assign(
    (path: string) => kubernetes.list(target, path, options),
    listReduced &&
      { reduced: <T>(collection: Collection<T>) => listReduced(target, collection, options) },
  );
}

/** The same without the cache, for a reader of all clusters. */
export function oneTimeListerOf(...args: Parameters<typeof listerOf>): ListObjects {
  const list = listerOf(...args);
  return Object.assign((path: string) => list(path), {
    reduced: <T>(collection: Collection<T>) =>
      readCollection(list, { ...collection, isCached: false }),
  });
}

/** A lister with `handle` for its errors. */
export function withFallback(list: ListObjects, handle: (error: unknown) => never[]): ListObjects {
  return Object.assign((path: string) => list(path).catch(handle), {
    reduced: <T>(collection: Collection<T>) => readCollection(list, collection).catch(handle),
  });
}

/** An error handler for which a kind that the cluster lacks has no objects. */
export function noneIfNotFound(error: unknown): never[] {
  if (codeOf(error) !== "notFound") throw error;
  return [];
}

/** The reduced objects of a collection. */
export async function readCollection<T>(
  list: ListObjects,
  collection: Collection<T>,
): Promise<readonly T[]> {
  return await list.reduced?.(collection) ?? reducePage(collection, await list(collection.path));
}

/** Reduces the objects of one page. */
export function reducePage<T>({ read }: Collection<T>, objects: readonly Tree[]): T[] {
  return objects.map(sharing(read)).filter((each) => each !== undefined);
}

/**
 * Lets each result share its equal fields with the one before. A list is sorted by name, so the pods
 * of a workload follow one another, and differ in few fields.
 */
export function sharing<T>(read: (object: Tree) => T): (object: Tree) => T {
  let last: Tree = {};
  return (object) => {
    const value = read(object);
    if (typeof value !== "object" || value === null) return value;
    const fields = value as Record<string, unknown>;
    for (const key in fields) if (isSame(fields[key], last[key])) fields[key] = last[key];
    last = fields;
    return value;
  };
}

/** Compares plain data, several times as fast as `isDeepStrictEqual`. */
export function isSame(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (typeof left !== "object" || typeof right !== "object" || !left || !right) return false;
  const keys = Object.keys(left);
  return Array.isArray(left) === Array.isArray(right) &&
    keys.length === Object.keys(right).length &&
    keys.every((key) => key in right && isSame((left as Tree)[key], (right as Tree)[key]));
}
