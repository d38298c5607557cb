// SPDX-License-Identifier: AGPL-3.0-or-later

/** The StagedUpgradeConfig resource, which upgrades many clusters in waves. @module */

import { create } from "@bufbuild/protobuf";
import { defineResource } from "../../lib/cosi/resource.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import {
  StagedUpgradeCommandSpecSchema,
  type StagedUpgradeConfigSpec,
  StagedUpgradeConfigSpecSchema,
  type StagedUpgradeSettings,
  StagedUpgradeSettingsSchema,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { writableFor } from "../access.ts";
import { OF_SERVER } from "../permissions.ts";
import { hasChanged } from "../rules.ts";

/** An upgrade across clusters: a canary first, then the others in waves. */
export const StagedUpgradeConfig = defineResource({
  type: "StagedUpgradeConfigs.batuta.altlinux.org",
  namespace: "default",
  schema: StagedUpgradeConfigSpecSchema,
  writer: "clients",
  permissions: OF_SERVER,
  access: writableFor(StagedUpgradeConfigSpecSchema, "upgrade.StagedUpgradeController"),
  display: {
    printColumns: [
      { name: "Talos", jsonPath: "{.talosversion}" },
      { name: "Kubernetes", jsonPath: "{.kubernetesversion}" },
    ],
  },
});

/** The last command for a StagedUpgradeConfig. It is separate, so that applying a file cannot undo it. */
export const StagedUpgradeCommand = defineResource({
  type: "StagedUpgradeCommands.batuta.altlinux.org",
  namespace: "default",
  schema: StagedUpgradeCommandSpecSchema,
  writer: "server/services/staged_upgrades/service.ts",
  access: "hidden",
});

/** Clusters in a staged upgrade. Its status is a single resource. @limit Rollouts */
export const MAX_CLUSTERS = 1_000;

/** The settings with their defaults, and without white space, empty items and the `v` of versions. */
export function settingsOf(spec: StagedUpgradeConfigSpec): StagedUpgradeSettings {
  const items = (texts: readonly string[]) => texts.map((text) => text.trim()).filter(Boolean);
  return create(StagedUpgradeSettingsSchema, {
    selector: spec.selector.trim(),
    clusters: [...new Set(items(spec.clusters))].sort(),
    talosVersion: spec.talosVersion.trim().replace(/^v/i, ""),
    kubernetesVersion: spec.kubernetesVersion.trim().replace(/^v/i, ""),
    canary: spec.canary.trim(),
    waves: items(spec.waves),
    soakSeconds: parseDuration(spec.soak.trim() || "10m") ?? NaN,
    concurrency: spec.concurrency || 1,
    maxFailures: spec.maxFailures,
    allManifests: spec.allManifests,
    approval: spec.approval.trim().toLowerCase(),
    ...spec.change && { change: spec.change },
  });
}

/** The spec that has these settings. */
export function configOf(
  settings: StagedUpgradeSettings | undefined,
  runAs: { name: string; userId: string },
): StagedUpgradeConfigSpec {
  const { $typeName: _, soakSeconds, ...shared } = create(StagedUpgradeSettingsSchema, settings);
  return create(StagedUpgradeConfigSpecSchema, { ...shared, soak: `${soakSeconds}s`, runAs });
}

/** The changed settings that need a new plan. The others take effect at once. */
export function planChanges(to: StagedUpgradeSettings, from?: StagedUpgradeSettings): string[] {
  const targets = ["talosVersion", "kubernetesVersion", "change"] as const;
  return (["selector", "clusters", ...targets, "canary", "waves"] as const)
    .filter((field) => hasChanged(from?.[field], to[field]));
}
