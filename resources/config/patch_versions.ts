// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names a change of patches for the watch after the health gate. Not for browsers. @module */

import { createHash } from "node:crypto";
import type {
  AppliedPatchesSpec,
  LateFailure,
  PatchSet,
} from "../../proto/gen/batuta/incident_pb.ts";
import type { ClusterMaintenanceSpec } from "../../proto/gen/batuta/maintenance_pb.ts";
import { changedPatches, sourceOfPatch } from "./config_rollback.ts";

/** The patches of a machine before and after its last change. */
export interface PatchChange {
  readonly before: PatchSet;
  readonly after: PatchSet;
}

/** The last change of a machine's patches; absent if it is not known, or no longer kept. */
export function lastPatchChange(applied: AppliedPatchesSpec | undefined): PatchChange | undefined {
  const { pending, passed, earlier } = applied ?? {};
  const isNew = pending !== undefined && changedPatches(passed, pending).length > 0;
  const [before, after] = isNew ? [passed, pending] : [earlier, passed];
  return before && after && { before, after };
}

/** The versions that a change has given its patches, as ID@HASH. They are equal on all machines. */
export function versionsOfChange(change: PatchChange | undefined): string[] {
  return change === undefined
    ? []
    : changedPatches(change.before, change.after).map((id) => versionOf(change.after, id));
}

/** The ID of the patch in a version. */
export function patchOfVersion(version: string): string {
  return version.slice(0, version.lastIndexOf("@"));
}

/** Whether a set has any of these versions. */
export function hasVersion(set: PatchSet | undefined, versions: readonly string[]): boolean {
  return versions.some((version) => versionOf(set, patchOfVersion(version)) === version);
}

/** Whether two changes have a version in common. */
export function sharesVersion(one: readonly string[], other: readonly string[]): boolean {
  return one.some((version) => other.includes(version));
}

/** Whether a user has retried the patches since the failure. */
export function isRetried(
  { attempt, networkTrial }: Pick<LateFailure, "attempt" | "networkTrial">,
  maintenance: ClusterMaintenanceSpec | undefined,
): boolean {
  return (maintenance?.patchAttempt ?? 0) > attempt ||
    (maintenance?.networkTrial ?? "") !== networkTrial;
}

/** The revision of a patch, which is equal on all machines; empty if the set lacks the patch. */
export function revisionOfPatch(set: PatchSet | undefined, id: string): string {
  const source = sourceOfPatch(set, id);
  return source === undefined ? "" : hashOf(source);
}

function versionOf(set: PatchSet | undefined, id: string): string {
  return `${id}@${hashOf(sourceOfPatch(set, id) ?? "")}`;
}

function hashOf(source: string): string {
  return createHash("sha256").update(source).digest("hex").slice(0, 8);
}
