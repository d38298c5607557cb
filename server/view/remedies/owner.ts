// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads who manages a cluster, and words the edits that must be made there. @module */

import { peekGlobalPause } from "../../../controllers/shared/holds.ts";
import { codesOf } from "../../../lib/base/reason.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type {
  GitHeldResource,
  GitRevertedVersions,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";

/** A commit that a git source does not apply to one cluster or resource. */
export interface HeldCommit extends GitHeldResource {
  readonly source: string;
  /** Its first digits. */
  readonly commit: string;
}

/** The git source or other tool that manages a cluster. It has nothing about other clusters. */
export interface ClusterOwner {
  /** Such as "git source fleet". */
  readonly manager: string;
  /** The cluster's template; empty if it is not known. */
  readonly file: string;
  /** An edit there would reach the cluster now. */
  readonly isApplying: boolean;
  readonly held: HeldCommit | undefined;
  readonly reverted: GitRevertedVersions | undefined;
}

/** No commit ends these. */
const STOPS_SOURCE = codesOf(
  GitSourceReason.GitFetchFailed,
  GitSourceReason.GitSecretMissing,
  GitSourceReason.GitAccessDenied,
  GitSourceReason.GitHostKeyChanged,
  GitSourceReason.GitAccountMissing,
  GitSourceReason.GitHeldAfterRestore,
);

/** The held parts of a source's commit. */
export function listHeld(state: StateView, source: string): HeldCommit[] {
  const { held = [], commit = "" } = peekResource(state, GitSourceStatus, source)?.spec ?? {};
  return held.map((each) => ({ ...each, source, commit: commit.slice(0, 7) }));
}

/** @param state Unfiltered, because only Admins read the status of a whole source. */
export function findOwner(
  state: StateView,
  cluster: string,
  nowMs: number,
): ClusterOwner | undefined {
  const metadata = peekResource(state, Cluster, cluster)?.metadata;
  const manager = metadata && managerOf(metadata);
  if (manager === undefined) return undefined;
  const source = sourceOfManager(manager) ?? "";
  const status = peekResource(state, GitSourceStatus, source)?.spec;
  const isApplying = status === undefined || !STOPS_SOURCE.has(status.code) &&
      !findSourcePause(peekResource(state, GitSource, source)?.spec, nowMs) &&
      !peekGlobalPause(state, nowMs);
  const own = status?.inventory.find(({ type, id }) => type === Cluster.type && id === cluster);
  return {
    manager: manager || "the GitOps tool",
    file: own?.file ?? "",
    isApplying,
    held: isApplying ? listHeld(state, source).find((each) => each.cluster === cluster) : undefined,
    reverted: status?.revertedVersions.find((each) => each.cluster === cluster),
  };
}

/** Finds the owners of the clusters that a caller may read. `visible` is `state` as the caller sees it. */
export function ownerFinder(
  state: StateView,
  visible: StateView,
  nowMs: number,
): (cluster: string) => ClusterOwner | undefined {
  return (cluster) => peekResource(visible, Cluster, cluster) && findOwner(state, cluster, nowMs);
}

/** Such as "In shop.yaml of git source fleet, remove …, and push." */
export function describeEdit(
  { manager, file }: Pick<ClusterOwner, "manager" | "file">,
  edit: string,
): string {
  return file === "" ? `In ${manager}, ${edit}.` : `In ${file} of ${manager}, ${edit}, and push.`;
}

/** The edits of a template, as parts of a sentence. */
export const Edit = {
  replace: (old: string, successor: string): string => `replace ${old} with ${successor}`,
  remove: (id: string): string => `remove ${id}`,
  add: (id: string, set: string): string => `add ${id} to machine set ${set}`,
  resize: (set: string, size: number | string): string =>
    `set the size of machine set ${set} to ${size}`,
  version: (field: string, version: string): string => `set ${field}.version to v${version}`,
} as const;

/** The edit that removes a machine, if the cluster's owner lists it and would undo a command. */
export function describeOwnedRemoval(
  state: StateView,
  owner: ClusterOwner | undefined,
  ids: readonly string[],
): string | undefined {
  const isListed = (id: string): boolean =>
    managerOf(peekResource(state, MachineSetNode, id)?.metadata ?? { annotations: {} }) !==
      undefined;
  if (!owner?.isApplying || !ids.every(isListed)) return undefined;
  return describeEdit(owner, ids.map(Edit.remove).join(", "));
}
