// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and writes the annotation that marks a resource as managed by a GitOps tool. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../labels.ts";

const SOURCE_PREFIX = "git source ";

/** The annotation's value on the resources of a git source. */
export function managerNameOf(source: string): string {
  return SOURCE_PREFIX + source;
}

/** Whether the annotation's value names a git source, and not another tool. */
export function isSourceManager(manager: string): boolean {
  return manager.startsWith(SOURCE_PREFIX);
}

/** The name of the git source that the annotation's value names; `undefined` for another tool. */
export function sourceOfManager(manager: string): string | undefined {
  return isSourceManager(manager) ? manager.slice(SOURCE_PREFIX.length) : undefined;
}

/** The git source or other tool that manages a resource, if any. */
export function managerOf({ annotations }: Pick<Metadata, "annotations">): string | undefined {
  return annotations[ANNOTATION_MANAGED_BY_GITOPS];
}

/** The metadata without the annotation. */
export function withoutManager(metadata: Metadata): Metadata {
  const { [ANNOTATION_MANAGED_BY_GITOPS]: _, ...annotations } = metadata.annotations;
  return { ...metadata, annotations };
}
