// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The risks of a change that no user has asked for. A user may lower a version or replace a key, but
 * data may already depend on the present one.
 *
 * @module
 */

import { versionOfImage } from "../../../lib/lang/version.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { COMPONENTS, settingsOf } from "../../../talos/config/kubernetes_components.ts";
import type { Risk } from "../risk_decision.ts";
import type { Documents } from "./fields.ts";
import { type ConfiguredVolumes, isSameVolume } from "./volumes.ts";

/** The version of etcd and of each Kubernetes component; the whole image if its tag is none. */
export type Versions = ReadonlyMap<string, string>;

interface Compared {
  readonly versions: Versions;
  readonly volumes: ConfiguredVolumes;
}

/** Reads the versions of a configuration. */
export function versionsOf(documents: Documents): Versions {
  const images = [
    ["etcd", etcdSettingsOf(documents).image ?? ""] as const,
    ...COMPONENTS.map((name) => [name, settingsOf(documents, name).image] as const),
  ];
  return new Map(images.map(([name, image]) => [name, versionOfImage(image) ?? image]));
}

/** Reports each other version, and each volume that gets or loses a key. */
export function findRollbackRisks(wanted: Compared, applied: Compared): Risk[] {
  const versions = [...applied.versions].flatMap(([name, running]) =>
    running === wanted.versions.get(name) ? [] : RiskReason.UnrequestedDowngrade(
      `${name} would leave ${running || "its default version"}`,
    )
  );
  const differing = (one: ConfiguredVolumes, other: ConfiguredVolumes): string[] =>
    [...one].filter(([id, each]) => each.keys.length > 0 && !isSameVolume(each, other.get(id)))
      .map(([id]) => id);
  const volumes = [
    ...differing(wanted.volumes, applied.volumes),
    ...differing(applied.volumes, wanted.volumes),
  ].map((id) => RiskReason.VolumeLockout(`the encryption of ${id} would change`));
  return [...versions, ...volumes].map((reason) => (
    { reason, advice: "revert the patch yourself", isCertain: false, change: reason.message }
  ));
}
