// SPDX-License-Identifier: MPL-2.0
//
// This Source Code Form is subject to the terms of the Mozilla Public
// License, v. 2.0. If a copy of the MPL was not distributed with this
// file, You can obtain one at https://mozilla.org/MPL/2.0/.

/** A client of Batuta's JSON API for Deno and Node.js. It needs only `fetch`. @module */

import type { ApiError, Calls, Resources, Result, Schemas, Streams } from "./gen/api.d.ts";

export type { Calls, Resources, Result, Schemas, Streams };

/** A value in a request, where every field is optional. */
export type Input<T> = T extends readonly (infer Item)[] ? readonly Input<Item>[]
  : T extends object ? { readonly [K in keyof T]?: Input<T[K]> | undefined }
  : T;

/** A JSON merge patch: `null` removes a field, and a list replaces the whole list. */
export type Patch<T> = T extends readonly unknown[] ? Input<T>
  : T extends object ? { readonly [K in keyof T]?: Patch<T[K]> | null | undefined }
  : T;

export interface ClientOptions {
  /** The server's URL, such as `https://batuta.example.org`. */
  readonly url: string | URL;
  /** A bearer token, or a function that is asked for one before each request. */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  readonly fetch?: typeof fetch;
}

export interface RequestOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface ListOptions extends RequestOptions {
  /** A label selector, such as `env=prod,!legacy`. */
  readonly selector?: string | undefined;
}

export interface StreamOptions extends RequestOptions {
  /** Ends the stream without an error after this time. */
  readonly timeoutSeconds?: number | undefined;
}

export interface WriteOptions extends RequestOptions {
  /** Runs all checks and changes nothing. */
  readonly dryRun?: boolean | undefined;
  /** The IDs of the plan's risks to acknowledge. */
  readonly acceptRisk?: readonly string[] | undefined;
  /** From the plan of a dry run. If the plan differs now, nothing is written. */
  readonly fingerprint?: string | undefined;
}

export interface CallOptions extends RequestOptions {
  /** The cluster, for a method whose request does not name it, such as `Kubeconfig`. */
  readonly cluster?: string | undefined;
}

/** A change of a resource. `bootstrapped` follows the resources that existed at the start. */
export type WatchEvent<R> =
  & { bookmark?: string }
  & ({ type: "created" | "updated" | "destroyed"; resource: R } | { type: "bootstrapped" });

/** A request that the server refused or could not complete. */
export declare class BatutaError extends Error {
  /** The HTTP status; 200 if a stream failed after it had started. */
  readonly status: number;
  readonly code: ApiError["error"]["code"];
  /** The reason code of the risk that stopped a change. */
  readonly reason?: string;
  /** The plan of a refused change. */
  readonly plan?: Schemas["batuta.ChangePlan"];
  /** The indexes of the changes that were written before the failure. */
  readonly written?: number[];
  constructor(status: number, error: ApiError["error"]);
}

/** Every method fails with a {@linkcode BatutaError}, or with the error of `fetch`. None retries. */
export interface Client {
  /** Reads all pages. `limit` is the size of one. */
  list<T extends keyof Resources>(
    type: T,
    options?: ListOptions & { readonly limit?: number },
  ): Promise<Resources[T][]>;
  get<T extends keyof Resources>(
    type: T,
    id: string,
    options?: RequestOptions,
  ): Promise<Resources[T]>;
  /** Creates a resource, or replaces its spec, labels and annotations. Checks `metadata.version`. */
  apply<T extends keyof Resources>(
    type: T,
    id: string,
    resource: Input<Resources[T]> & { readonly spec: object },
    options?: WriteOptions,
  ): Promise<Result>;
  patch<T extends keyof Resources>(
    type: T,
    id: string,
    patch: Patch<Resources[T]>,
    options?: WriteOptions,
  ): Promise<Result>;
  /** Starts a deletion. */
  delete(type: keyof Resources, id: string, options?: WriteOptions): Promise<Result>;
  /** Validates changes as a whole, and then writes them in order. */
  applyChanges(
    changes: Input<Schemas["batuta.view.v1.Change"][]>,
    options?: WriteOptions,
  ): Promise<Schemas["batuta.ChangePlan"]>;
  /** Yields the current resources and then each change, or the changes after `bookmark`. */
  watch<T extends keyof Resources>(
    type: T,
    options?: ListOptions & StreamOptions & { readonly bookmark?: string | undefined },
  ): AsyncGenerator<WatchEvent<Resources[T]>, void>;
  /** The status of a cluster. Its rollout is complete if it has no blockers. */
  progress(cluster: string, options?: RequestOptions): Promise<Schemas["batuta.ClusterProgress"]>;
  watchProgress(
    cluster: string,
    options?: StreamOptions,
  ): AsyncGenerator<Schemas["batuta.ClusterProgress"], void>;
  /** Why a resource has not reached its desired state. */
  explain(
    type: keyof Resources,
    id: string,
    options?: RequestOptions,
  ): Promise<Schemas["batuta.view.v1.Explanation"]>;
  /** Requests an etcd backup. */
  backup(cluster: string, options?: Pick<WriteOptions, "dryRun" | "signal">): Promise<Result>;
  /** Adds, removes or moves machines of a cluster, and returns the plan. */
  scale(
    cluster: string,
    request: Input<Schemas["batuta.ScaleOperation"]>,
    options?: WriteOptions,
  ): Promise<Schemas["batuta.ChangePlan"]>;
  /** Starts, retries or aborts an upgrade, and returns the plan. */
  upgrade(
    cluster: string,
    request: Input<Schemas["batuta.UpgradeOperation"]>,
    options?: WriteOptions,
  ): Promise<Schemas["batuta.ChangePlan"]>;
  /** Undoes a change, given by its number in the history. */
  revert(change: string | number, options?: WriteOptions): Promise<Result>;
  /** Calls any gRPC method that has one reply. */
  call<M extends keyof Calls>(
    method: M,
    request?: Input<Calls[M]["request"]>,
    options?: CallOptions,
  ): Promise<Calls[M]["reply"]>;
  /** Calls any gRPC method that streams its replies. */
  stream<M extends keyof Streams>(
    method: M,
    request?: Input<Streams[M]["request"]>,
    options?: CallOptions & StreamOptions,
  ): AsyncGenerator<Streams[M]["reply"], void>;
}

/** Creates a client. It opens no connection before the first request. */
export declare function createClient(options: ClientOptions): Client;
