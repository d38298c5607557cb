// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which resources a git source may change or delete.
 *
 * A source's inventory, which no client can write, is the record of ownership. The annotation on a
 * resource informs users and other tools, and a deletion needs both.
 *
 * @module
 */

import { retryOnConflict } from "../../base/retry.ts";
import type { Ref } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../resources/labels.ts";
import {
  isSourceManager,
  managerNameOf,
  managerOf,
  withoutManager,
} from "../../resources/source/managed.ts";
import { type FileError, keyOf, type Managed, otherOwners, statusOf } from "./statuses.ts";

/** The reference of a cluster, a machine class or the access policy. */
export function refOfManaged({ type, id }: Managed): Ref {
  return { namespace: "default", type, id };
}

/** Names a resource as `ctl` does, such as `MachineClass gpu`. */
export function describeManaged({ type, id }: Pick<Managed, "type" | "id">): string {
  return `${CATALOGUE.find((each) => each.type === type)?.display.displayType ?? type} ${id}`;
}

/** Finds the definitions of resources that another source or another tool manages. */
export function findConflicts(
  state: StateCore,
  name: string,
  definitions: readonly (Managed & { readonly line: number })[],
): FileError[] {
  const owners = otherOwners(state, name);
  return definitions.flatMap((definition) => {
    const source = owners.get(keyOf(definition));
    const stored = state.peek(refOfManaged(definition));
    const tool = stored && managerOf(stored.metadata);
    const manager = source !== undefined
      ? `the git source "${source}"`
      : tool !== undefined && !isSourceManager(tool)
      ? `"${tool}", as its annotation ${ANNOTATION_MANAGED_BY_GITOPS} says`
      : undefined;
    if (manager === undefined) return [];
    const { file, line } = definition;
    return { file, line, message: `${describeManaged(definition)} is managed by ${manager}` };
  });
}

/** The resources that the source created or adopted, and that its commit no longer defines. */
export function findRemoved(
  state: StateCore,
  name: string,
  definitions: readonly Managed[],
): Managed[] {
  const defined = new Set(definitions.map(keyOf));
  return statusOf(state, name).inventory.filter((managed) => {
    const metadata = state.peek(refOfManaged(managed))?.metadata;
    return !defined.has(keyOf(managed)) && metadata?.phase === "running" &&
      managerOf(metadata) === managerNameOf(name);
  });
}

/** Finds files that still exist but define nothing any more, which is a mistake, not a deletion. */
export function findLostDefinitions(
  state: StateCore,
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

/** Removes the source's annotation from all resources, and changes nothing else. */
export async function releaseResources(state: StateCore, name: string): Promise<void> {
  const release = async (ref: Ref): Promise<void> => {
    const stored = state.peek(ref);
    if (stored?.metadata.phase !== "running") return;
    const { metadata, protoSpec } = stored;
    const draft = { metadata: withoutManager(metadata), protoSpec, yamlSpec: "" };
    await state.update(draft, { owner: metadata.owner });
  };
  for (const type of CATALOGUE.filter(({ access }) => typeof access === "object")) {
    const marked = state.snapshot(type)
      .filter(({ metadata }) => managerOf(metadata) === managerNameOf(name));
    await Promise.all(marked.map(({ metadata }) => retryOnConflict(() => release(metadata))));
  }
}
