// SPDX-License-Identifier: AGPL-3.0-or-later

/** The changes that a hold can stop one by one. @module */

import type { StagedStopSpec_Change } from "../../proto/gen/batuta/staged_upgrade_pb.ts";

/** The change that an action brings to a machine. */
export type HeldChange =
  | { readonly kind: "talos" | "kubernetes"; readonly version: string }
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
    case "patch":
      return change.id === staged.patch;
    case "config": {
      if (staged.patch !== "" && change.patches) return change.patches.includes(staged.patch);
      const isTarget = staged.machineSet === "" || staged.machineSet === change.machineSet;
      return isTarget && change.lastChangeMs < staged.writtenMs;
    }
  }
}
