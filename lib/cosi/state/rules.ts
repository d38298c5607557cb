// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The COSI rules for create, update, teardown and destroy: checks of the version, owner, phase and
 * finalizers.
 *
 * The functions are pure. They take the stored resource and the time, and return the new resource
 * or throw.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { Instant, Metadata, Ref } from "../resource.ts";
import { RawResource } from "./raw_resource.ts";
import { encodeResource } from "./resource_wire.ts";
import type { ResourceDraft, UpdateOptions, WriteOptions } from "./state.ts";
import { EMPTY_RECORD } from "./tombstone.ts";

/** Formats a resource reference for messages. */
export function describeRef({ namespace, type, id }: Ref): string {
  return `${type} "${namespace}/${id}"`;
}

/** The error for a resource that does not exist. */
export function notFound(ref: Ref): CodedError {
  return new CodedError("notFound", `Cannot find ${describeRef(ref)}: it does not exist`);
}

/**
 * Builds the metadata to store. Fields are listed explicitly, so that all objects have one V8
 * shape.
 */
function stamped(
  metadata: Metadata,
  stamps: Pick<Metadata, "owner" | "version" | "created" | "updated">,
): Metadata {
  return {
    namespace: metadata.namespace,
    type: metadata.type,
    id: metadata.id,
    version: stamps.version,
    owner: stamps.owner,
    phase: metadata.phase,
    created: stamps.created,
    updated: stamps.updated,
    finalizers: metadata.finalizers,
    labels: unlessEmpty(metadata.labels),
    annotations: unlessEmpty(metadata.annotations),
  };
}

/** Shares one empty record. A separate one would add half to the memory of the metadata. */
function unlessEmpty(record: Metadata["labels"]): Metadata["labels"] {
  for (const _ in record) return record;
  return EMPTY_RECORD;
}

/** The error for an update whose version differs from the stored version. */
export function versionConflict(metadata: Metadata, version: number): CodedError {
  return new CodedError(
    "conflict",
    `Cannot update ${
      describeRef(metadata)
    }: its version is ${version}, but the update is based on version ${metadata.version}; read it again and repeat the update`,
  );
}

function requireOwner(verb: string, stored: Metadata, owner: string): void {
  if (stored.owner === owner) return;
  throw new CodedError(
    "ownerConflict",
    `Cannot ${verb} ${describeRef(stored)}: its owner is "${stored.owner}", not "${owner}"`,
  );
}

/** Validates a create and returns the resource to store. */
export function decideCreate(
  stored: RawResource | undefined,
  draft: ResourceDraft,
  options: WriteOptions,
  now: Instant,
): RawResource {
  const { metadata, protoSpec, yamlSpec } = draft;
  const owner = options.owner ?? "";
  if (metadata.owner !== "" && metadata.owner !== owner) {
    throw new CodedError(
      "ownerConflict",
      `Cannot create ${
        describeRef(metadata)
      }: the owner in its metadata is "${metadata.owner}", but the request is made as owner "${owner}"`,
    );
  }
  if (stored !== undefined) {
    throw new CodedError(
      "alreadyExists",
      `Cannot create ${describeRef(metadata)}: it exists already`,
    );
  }
  const { updated } = metadata;
  const stamps = { owner, version: 1, created: now, updated };
  const made = stamped(metadata, stamps);
  const wire = encodeResource(made, protoSpec, yamlSpec, options.slab);
  return new RawResource(made, protoSpec, yamlSpec, wire);
}

/** For a user's resource: how many of its latest versions have only appended a finalizer. */
const appendedFinalizers = new WeakMap<RawResource, number>();

/**
 * Moves a draft to the stored version if controllers have only added finalizers since it was read.
 * A new Cluster gets a dozen of them, and `omnictl` does not retry a conflict.
 */
export function rebased(stored: RawResource | undefined, draft: ResourceDraft): ResourceDraft {
  const { metadata, protoSpec, yamlSpec } = draft;
  if (stored === undefined || metadata.phase !== "running") return draft;
  const { version, finalizers: all } = stored.metadata;
  const missed = version - metadata.version;
  if (missed <= 0 || missed > (appendedFinalizers.get(stored) ?? 0)) return draft;
  const finalizers = [...new Set([...metadata.finalizers, ...all.slice(-missed)])];
  return { metadata: { ...metadata, version, finalizers }, protoSpec, yamlSpec };
}

/** Validates an update and returns the resource to store. */
export function decideUpdate(
  stored: RawResource | undefined,
  draft: ResourceDraft,
  options: UpdateOptions,
  now: Instant,
): RawResource {
  const { metadata, protoSpec, yamlSpec } = options.addsFinalizer ? draft : rebased(stored, draft);
  if (stored === undefined) throw notFound(metadata);
  const { owner, version, phase, created } = stored.metadata;
  requireOwner("update", stored.metadata, options.owner ?? "");
  if (metadata.version !== version) throw versionConflict(metadata, version);
  if (options.expectedPhase !== undefined && options.expectedPhase !== phase) {
    throw new CodedError(
      "phaseConflict",
      `Cannot update ${
        describeRef(metadata)
      }: its phase is ${phase}, but the update expects the phase ${options.expectedPhase}`,
    );
  }
  const stamps = {
    owner: options.newOwner ?? owner,
    version: options.keepsVersion ? version : version + 1,
    created,
    updated: options.keepsVersion ? stored.metadata.updated : now,
  };
  const updated = new RawResource(stamped(metadata, stamps), protoSpec, yamlSpec);
  if (options.addsFinalizer && owner === "") {
    appendedFinalizers.set(updated, (appendedFinalizers.get(stored) ?? 0) + 1);
  }
  return updated;
}

/** Validates a teardown and returns the marked resource, or `stored` if it is already marked. */
export function decideTeardown(
  stored: RawResource | undefined,
  ref: Ref,
  options: WriteOptions,
  now: Instant,
): RawResource {
  if (stored === undefined) throw notFound(ref);
  requireOwner("tear down", stored.metadata, options.owner ?? "");
  if (stored.metadata.phase === "tearingDown") return stored;
  const { version } = stored.metadata;
  return new RawResource(
    { ...stored.metadata, phase: "tearingDown", version: version + 1, updated: now },
    stored.protoSpec,
    stored.yamlSpec,
  );
}

/** Checks that a resource may be removed. */
export function decideDestroy(
  stored: RawResource | undefined,
  ref: Ref,
  options: WriteOptions,
): void {
  if (stored === undefined) throw notFound(ref);
  requireOwner("destroy", stored.metadata, options.owner ?? "");
  const { finalizers } = stored.metadata;
  if (finalizers.length > 0) {
    throw new CodedError(
      "conflict",
      `Cannot destroy ${describeRef(ref)}: it has finalizers: ${finalizers.join(", ")}`,
      { details: { finalizers } },
    );
  }
}
