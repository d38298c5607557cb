// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds, creates and deletes the staged upgrades that a git source derives from its commits. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import {
  type GitSourceConfig,
  GitUpgradeSettingsSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import {
  type StagedCluster,
  type StagedUpgradeConfigSpec,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { hasEnded, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { describeCounts } from "../../../resources/staged_upgrades/summary.ts";
import { deletionOf, type Difference } from "./differences.ts";

/** A staged upgrade that the source has created. */
export interface Upgrade extends Resource<typeof StagedUpgradeConfig> {
  readonly status: StagedUpgradeSpec | undefined;
}

interface Labeled {
  readonly id: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** The name of a source has no dots, so no prefix begins another. */
export function prefixOf(source: string): string {
  const hashed = () => createHash("sha256").update(source).digest("hex").slice(0, 40);
  return `git.${source.length <= 40 ? source : hashed()}.`;
}

/** The staged upgrades of a source, of versions and of patches. */
export function listOwnUpgrades(state: StateView, source: string): Upgrade[] {
  return listResources(state, StagedUpgradeConfig)
    .filter(({ metadata }) => metadata.id.startsWith(prefixOf(source)) && !managerOf(metadata))
    .map(({ metadata, spec }) => ({
      metadata,
      spec,
      status: peekResource(state, StagedUpgrade, metadata.id)?.spec,
    }));
}

/** The progress of a cluster in a staged upgrade. */
export function entryOf({ status }: Upgrade, cluster: string): StagedCluster | undefined {
  return status?.clusters.find(({ name }) => name === cluster);
}

/** Whether a staged upgrade has completed or was aborted. */
export function isOver({ status }: Upgrade): boolean {
  return status !== undefined && hasEnded(status);
}

/** Whether the settings of a staged upgrade give no plan. */
export function isUnplanned({ status }: Upgrade): boolean {
  return status?.phase === Phase.RUNNING && status.clusters.length === 0;
}

/** The source's reason while a staged upgrade has not ended, by default with its progress. */
export function reasonOf(upgrade: Upgrade, suffix = "", detail?: string): Reason {
  const { metadata: { id }, status } = upgrade;
  const parts = [status?.clusters.length ? describeCounts(status) : "", status?.message];
  const text = (detail ?? (parts.filter(Boolean).join("; ") || "starting")) + suffix;
  return isUnplanned(upgrade) || status?.phase === Phase.FAILED
    ? GitSourceReason.GitUpgradeStopped(id, text)
    : GitSourceReason.GitUpgradeInProgress(id, text);
}

/**
 * The source's settings for a group of its clusters. A canary or a wave that fits no cluster of the
 * source is kept, so that the plan reports it.
 */
export function paceOf(
  source: GitSourceConfig,
  group: readonly Labeled[],
  all: readonly Labeled[],
) {
  const { $typeName: _, strategy: __, canary, waves, ...rest } = create(
    GitUpgradeSettingsSchema,
    source.upgrades,
  );
  const applies = (test: (member: Labeled) => boolean) => group.some(test) || !all.some(test);
  return {
    ...rest,
    clusters: group.map(({ id }) => id).sort(),
    canary: applies(({ id }) => id === canary.trim()) ? canary : "",
    waves: waves.map((wave) => wave.trim()).filter(Boolean).filter((wave) => {
      if (wave.endsWith("%")) return true;
      const query = [parseSelector(wave)];
      return applies(({ labels }) => labelsMatch(query, labels));
    }),
  };
}

/** Creates a staged upgrade under the first free name that starts with `base`. */
export function creationOf(
  state: StateView,
  base: string,
  spec: StagedUpgradeConfigSpec,
  { file = "", line = 0 }: { readonly file?: string; readonly line?: number } = {},
): Difference {
  let id = base;
  for (let n = 2; peekResource(state, StagedUpgradeConfig, id); n++) id = `${base}-${n}`;
  const resource = draftOf(StagedUpgradeConfig, newMetadata(StagedUpgradeConfig, id), { spec });
  const changes = [{ verb: "create" as const, resource, source: { file, line } }];
  return { type: StagedUpgradeConfig.type, id, file, changes, isGenerated: true };
}

/** Deletes a staged upgrade, unless that has begun. */
export function removalOf({ metadata }: Upgrade): Difference[] {
  if (metadata.phase !== "running") return [];
  const { type, id } = metadata;
  return [{ type, id, file: "", changes: deletionOf(metadata), isGenerated: true }];
}
