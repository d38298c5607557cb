// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The `State` interface for reading, writing and watching resources. It behaves the same in process
 * and over gRPC.
 *
 * Errors are `CodedError`: `notFound`, `alreadyExists`, `conflict` (version or finalizers),
 * `ownerConflict`, `phaseConflict`, `invalidArgument`, `failedPrecondition` (bookmark),
 * `resourceExhausted` (watch overrun), `unavailable` (closed, or the store failed), `cancelled`.
 *
 * @module
 */

import type { CodedError } from "../../base/errors.ts";
import type { Slab } from "../../base/slab.ts";
import type { Kind, Metadata, Phase, Ref } from "../resource.ts";
import type { LabelQuery } from "./label_query.ts";
import type { RawResource } from "./raw_resource.ts";

/** Selects resources of a kind. */
export interface Selection {
  /** Alternatives; each is a conjunction of terms. None at all selects everything. */
  readonly labelQueries?: readonly LabelQuery[];
  /** A regular expression in RE2 syntax, searched unanchored in the ID. */
  readonly idRegexp?: string;
}

/** The type of an event. `bootstrapped` and `noop` carry a tombstone; `errored` ends the watch. */
export type EventType = "created" | "updated" | "destroyed" | "bootstrapped" | "noop" | "errored";

/** One change of the state. */
export interface StateEvent {
  readonly type: EventType;
  readonly resource: RawResource;
  /** The resource before an `updated`. */
  readonly old?: RawResource | undefined;
  /** The position from which a watch can resume, if there is one. */
  readonly bookmark?: Uint8Array | undefined;
  /** Why the watch ended, for `errored`. */
  readonly error?: string | undefined;
}

/** Options of a watch of one resource. */
export interface WatchOptions {
  readonly tailEvents?: number;
  readonly startFromBookmark?: Uint8Array;
  readonly signal: AbortSignal;
}

/** Options of a watch of a kind. */
export interface WatchKindOptions extends WatchOptions, Selection {
  /** First sends the existing resources, then one `bootstrapped` event. */
  readonly bootstrapContents?: boolean;
  /** Sends one `noop` with a bookmark first. */
  readonly bootstrapBookmark?: boolean;
}

/** Options of a watch that may lack a signal, because its owner closes it. */
export type OwnedWatch<T extends WatchOptions> = Omit<T, "signal"> & Partial<Pick<T, "signal">>;

/** The content that a writer supplies to create or update a resource. */
export interface ResourceDraft {
  readonly metadata: Metadata;
  readonly protoSpec: Uint8Array;
  /** The YAML spec of an undeclared type; empty otherwise. */
  readonly yamlSpec: string;
}

/** Options of a write. `owner` is the owner that the resource has or gets; empty for a user. */
export interface WriteOptions {
  /** The slab to allocate a new resource in, for many resources with a similar lifetime. */
  readonly slab?: Slab;
  readonly owner?: string;
  /**
   * While the store refuses writes, the change takes effect in memory and is stored later. Only for
   * changes that the server observes or derives again after a crash. Not available over gRPC.
   */
  readonly isDeferrable?: boolean;
}

/** Options of an update. */
export interface UpdateOptions extends WriteOptions {
  /** The phase that the stored resource must be in; any when absent. */
  readonly expectedPhase?: Phase;
  /** Replaces the owner; with "", users can change the resource. Not available over gRPC. */
  readonly newOwner?: string;
  /** Keeps the version and the time of the last write, for migrations. Not available over gRPC. */
  readonly keepsVersion?: boolean;
  /** The write only appends one finalizer, and makes no other update stale. Not over gRPC. */
  readonly addsFinalizer?: boolean;
}

/** Tells whether the store accepts writes. */
export interface Writability {
  /** Why the store refuses writes; `undefined` while it accepts them. */
  refusal(): CodedError | undefined;
  /** Resolves when the store accepts writes. */
  whenWritable(): Promise<void>;
}

/** Reads, writes and watches resources. */
export interface State {
  /** Only the state of the server's own process has it. */
  readonly writability?: Writability;
  get(ref: Ref): Promise<RawResource>;
  /** Sorted by ID in byte order; empty for a kind that does not exist. */
  list(kind: Kind, selection?: Selection): Promise<readonly RawResource[]>;
  create(draft: ResourceDraft, options?: WriteOptions): Promise<RawResource>;
  /** The draft's version must be the stored one. */
  update(draft: ResourceDraft, options?: UpdateOptions): Promise<RawResource>;
  /** Marks for removal; true when no finalizer is left, so that it may be destroyed. */
  teardown(ref: Ref, options?: WriteOptions): Promise<boolean>;
  destroy(ref: Ref, options?: WriteOptions): Promise<void>;
  /** Marks for removal, waits for the finalizers, removes. */
  teardownAndDestroy(ref: Ref, options?: WriteOptions & { signal?: AbortSignal }): Promise<void>;
  /**
   * Watches one resource: first its current state (`created`, or `destroyed` with a tombstone),
   * then its changes. Resolves when the watch is established. Each item is a non-empty, ordered
   * batch of events.
   */
  watch(ref: Ref, options: WatchOptions): Promise<AsyncIterable<readonly StateEvent[]>>;
  /** Watches a kind; the whole bootstrap is one item. */
  watchKind(kind: Kind, options: WatchKindOptions): Promise<AsyncIterable<readonly StateEvent[]>>;
}
