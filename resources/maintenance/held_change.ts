// SPDX-License-Identifier: AGPL-3.0-or-later

/** The changes that a hold can stop one by one. @module */

import type { Reason } from "../../lib/base/reason.ts";
import type { GitRevertedVersions } from "../../proto/gen/batuta/git_source_pb.ts";
import type { StagedStopSpec_Change } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { GitSourceReason } from "../reasons/git_sources.ts";

/** The change that an action brings to a machine. */
export type HeldChange =
  | {
    readonly kind: "talos" | "kubernetes";
    readonly version: string;
    /** The machine also gets other extensions or kernel arguments. */
    readonly hasNewSchematic?: boolean;
  }
  | { readonly kind: "image" }
  | { readonly kind: "patch"; readonly id: string }
  | {
    readonly kind: "config";
    /** The IDs of the patches that change; `undefined` if they are not known. */
    readonly patches: readonly string[] | undefined;
    readonly machineSet: string | undefined;
    /** When the machine last got a configuration. */
    readonly lastChangeMs: number;
  };

/** The IDs of the patches that a change is known to have. */
export function patchesOf(change: HeldChange | undefined): readonly string[] {
  if (change?.kind === "patch") return [change.id];
  return change?.kind === "config" ? change.patches ?? [] : [];
}

/** Whether a change is, or may contain, the one that a staged upgrade has written. */
export function isStagedChange(
  change: HeldChange,
  staged: StagedStopSpec_Change | undefined,
): boolean {
  if (staged === undefined) return change.kind === "config";
  switch (change.kind) {
    case "talos":
      return change.version === staged.talosVersion;
    case "kubernetes":
      return change.version === staged.kubernetesVersion;
    case "image":
      return false;
    case "patch":
      return change.id === staged.patch;
    case "config": {
      if (staged.patch !== "" && change.patches) return change.patches.includes(staged.patch);
      const isTarget = staged.machineSet === "" || staged.machineSet === change.machineSet;
      return isTarget && change.lastChangeMs < staged.writtenMs;
    }
  }
}

/** What a git source no longer wants in a cluster, while its commit is held. */
export type Revert =
  & { readonly source: string }
  & Pick<GitRevertedVersions, "talos" | "kubernetes" | "patches" | "hasImage">;

/** Why a change must not reach a further machine, if the held commit takes it back. */
export function findRevertReason(change: HeldChange, revert: Revert): Reason | undefined {
  const { GitChangeReverted, GitUpgradeReverted } = GitSourceReason;
  const isUpgrade = change.kind === "talos" || change.kind === "kubernetes";
  if (isUpgrade && revert[change.kind] === change.version) {
    return GitUpgradeReverted(revert.source, change.version);
  }
  if (revert.hasImage && (change.kind === "image" || isUpgrade && change.hasNewSchematic)) {
    return GitChangeReverted(revert.source, "the extensions or kernel arguments");
  }
  const patch = patchesOf(change).find((id) => revert.patches.includes(id));
  return patch === undefined
    ? undefined
    : GitChangeReverted(revert.source, `config patch "${patch}"`);
}
