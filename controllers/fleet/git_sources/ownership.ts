// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which resources a git source may change or delete.
 *
 * A source's inventory, which no client can write, is the record of ownership. The annotation on a
 * resource informs users and other tools, and a deletion needs both.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import {
  isSourceManager,
  managerNameOf,
  managerOf,
} from "../../../resources/git_sources/managed.ts";
import { keyOf } from "../../../resources/templates/existing.ts";

/** A cluster or a single resource, and the file that defines it. */
export interface Managed {
  readonly type: string;
  readonly id: string;
  readonly file: string;
}

/** A fault in a file. Without a file or a line, they are "" and 0. */
export interface FileError {
  readonly file: string;
  readonly line: number;
  readonly message: string;
}

/** The reference of a managed resource. */
export function refOfManaged({ type, id }: Managed): Ref {
  return { namespace: "default", type, id };
}

/** Names a resource as `ctl` does, such as `MachineClass gpu`. */
export function describeManaged({ type, id }: Pick<Managed, "type" | "id">): string {
  return `${CATALOGUE.find((each) => each.type === type)?.display.displayType ?? type} ${id}`;
}

/**
 * Finds the definitions that another source or tool manages, by their keys. If two sources list a
 * resource at the same moment, the first to write its annotation keeps the resource.
 */
export function findConflicts(
  state: StateView,
  name: string,
  definitions: readonly Managed[],
): Map<string, string> {
  const claims = Map.groupBy(
    listResources(state, GitSourceStatus).flatMap(({ metadata, spec }) =>
      spec.inventory.map((managed) => ({ ...managed, source: metadata.id }))
    ),
    keyOf,
  );
  return new Map(definitions.flatMap((definition) => {
    const sources = claims.get(keyOf(definition))?.map(({ source }) => source) ?? [];
    const stored = state.peek(refOfManaged(definition));
    const tool = stored && managerOf(stored.metadata);
    const source = sources.find((other) =>
      other !== name && (!sources.includes(name) || tool === managerNameOf(other))
    );
    const manager = source !== undefined
      ? `the git source "${source}"`
      : tool !== undefined && !isSourceManager(tool) &&
        `"${tool}", as its annotation ${ANNOTATION_MANAGED_BY_GITOPS} says`;
    return manager
      ? [[keyOf(definition), `${describeManaged(definition)} is managed by ${manager}`]]
      : [];
  }));
}

/** The resources that the source created or adopted, and that its commit no longer defines. */
export function findRemoved(
  state: StateView,
  name: string,
  definitions: readonly Managed[],
): Managed[] {
  const defined = new Set(definitions.map(keyOf));
  return (peekResource(state, GitSourceStatus, name)?.spec.inventory ?? []).filter((managed) => {
    const metadata = state.peek(refOfManaged(managed))?.metadata;
    return !defined.has(keyOf(managed)) && metadata?.phase === "running" &&
      managerOf(metadata) === managerNameOf(name);
  });
}

/** Finds files that still exist but define nothing any more, which is a mistake, not a deletion. */
export function findLostDefinitions(
  state: StateView,
  name: string,
  definitions: readonly Managed[],
  files: ReadonlySet<string>,
): FileError[] {
  const defining = new Set(definitions.map(({ file }) => file));
  return findRemoved(state, name, definitions)
    .filter(({ file }) => files.has(file) && !defining.has(file))
    .map((managed) => ({
      file: managed.file,
      line: 1,
      message: `the file no longer defines ${describeManaged(managed)}; ` +
        "to delete that resource, delete the file",
    }));
}
