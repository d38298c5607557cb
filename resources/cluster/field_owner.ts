// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides who owns a field that several writers can set. The first that applies is the owner:
 *
 * - versions: a git source or another GitOps tool, a staged upgrade, the release channel;
 * - the size of a machine set: the autoscaler, a git source or another GitOps tool;
 * - any other field: a git source or another GitOps tool.
 *
 * A git source can delegate versions to its own staged upgrade, and a template can delegate patch
 * releases to the channel.
 *
 * A field without an owner belongs to people. No automation writes a field that another one owns.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { managerOf, sourceOfManager } from "../git_sources/managed.ts";
import { readAutoscaling } from "../provider/autoscaling.ts";
import { leavesPatchesToChannel, releaseDelayOf } from "../release/channel.ts";

/** The automation that owns a field. */
export interface Owner {
  readonly kind: "git source" | "GitOps tool" | "staged upgrade" | "release channel" | "autoscaler";
  readonly name?: string;
}

/** The owner of every field of a resource that has no rule of its own. */
export function resourceOwnerOf(metadata: Metadata): Owner | undefined {
  const manager = managerOf(metadata);
  if (manager === undefined) return undefined;
  const source = sourceOfManager(manager);
  return source ? { kind: "git source", name: source } : { kind: "GitOps tool", name: manager };
}

/**
 * @param stagedUpgrade The staged upgrade that includes the cluster and has not ended.
 * @param delegate The staged upgrade to which the cluster's git source has delegated its versions.
 */
export function versionOwnerOf(
  cluster: Metadata,
  stagedUpgrade?: string,
  delegate?: string,
): Owner | undefined {
  const manager = resourceOwnerOf(cluster);
  if (stagedUpgrade !== undefined) {
    if (manager !== undefined && delegate !== stagedUpgrade) return manager;
    return { kind: "staged upgrade", name: stagedUpgrade };
  }
  if (manager !== undefined && !leavesPatchesToChannel(cluster)) return manager;
  return releaseDelayOf(cluster) === undefined ? undefined : { kind: "release channel" };
}

/** The owner of the machine count of a set. */
export function sizeOwnerOf(
  set: Parameters<typeof readAutoscaling>[0] & { metadata: Metadata },
): Owner | undefined {
  return readAutoscaling(set) ? { kind: "autoscaler" } : resourceOwnerOf(set.metadata);
}

/** Names an owner in a message, such as "git source fleet" or "the autoscaler". */
export function describeOwner({ kind, name }: Owner): string {
  return !name ? `the ${kind}` : kind === "GitOps tool" ? name : `${kind} ${name}`;
}
