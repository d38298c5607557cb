// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows which keys a machine has stored in its volumes. Talos reports only their types, so the rest
 * is derived from the configuration with which each boot opened the volume.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { type MachineVolume, MachineVolumeSchema } from "../../../proto/gen/batuta/risk_pb.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { SYSTEM_VOLUMES } from "../../../talos/config/encryption.ts";
import type { ReportedVolume } from "../../../talos/volumes.ts";
import { findLastChange } from "../../config/last_change.ts";
import {
  type ActualVolume,
  type ConfiguredVolume,
  type ConfiguredVolumes,
  isSameKey,
  type Key,
} from "./volumes.ts";

/** Whether a configuration has encrypted volumes or volumes of the user. */
export function hasOwnVolumes(volumes: ConfiguredVolumes): boolean {
  return [...volumes].some(([id, { keys }]) => keys.length > 0 || !SYSTEM_VOLUMES.includes(id));
}

/** Whether the last change may have removed or replaced a key, which the disk may still need. */
export function isAssumptionUnsafe(status: Resource<typeof ClusterMachineConfigStatus>): boolean {
  const { diff = "" } = findLastChange(status) ?? {};
  if (/^[+-]/m.test(diff)) return /^-.*\b(?:slot|static|nodeID|kms|tpm):/m.test(diff);
  // A redacted configuration does not show that a passphrase has changed.
  return diff !== "" && status.spec.redactedCurrentMachineConfig.includes("passphrase:");
}

/** The volumes of a machine that has not reported them, according to its configuration. */
export function assumedVolumesOf(
  volumes: ConfiguredVolumes,
  isAssumed: boolean,
): Map<string, ActualVolume> {
  return new Map([...volumes].map(([id, { keys, filesystem }]) => [id, {
    isEncrypted: keys.length > 0,
    storedKeys: keys,
    filesystem,
    isAssumed,
    openedInBoot: "",
  }]));
}

/** What a machine reports in one boot. */
export interface VolumeObservation {
  readonly boot: string;
  /** According to the active configuration. */
  readonly configured: ConfiguredVolumes;
  readonly reported: ReadonlyMap<string, ReportedVolume>;
  /** The volumes may have been opened with other keys than the configured ones. */
  readonly isAssumed: boolean;
}

function storedKeysOf(
  id: string,
  keys: readonly Key[],
  { keyTypes, failedSlots }: ReportedVolume,
  known: MachineVolume | undefined,
): Key[] {
  const isIn = (key: Key, others: readonly Key[]) => others.some((other) => isSameKey(key, other));
  const stored = keys.filter((key) => {
    if (isIn(key, known?.storedKeys ?? [])) return true;
    // Talos before 1.11 reports no types.
    const isReported = keyTypes.includes(key.type);
    if (failedSlots.includes(key.slot) || keyTypes.length > 0 && !isReported) return false;
    if (known === undefined || id !== "STATE") return true;
    // STATE is opened before the configuration is read, so a key can be one boot late.
    return isIn(key, known.bootKeys) ||
      isReported && !known.bootKeys.some(({ type }) => type === key.type);
  });
  // After a restore of the state, the record can be older than all keys that open the volume.
  return stored.length > 0 ? stored : keys.filter(({ slot }) => !failedSlots.includes(slot));
}

function nextVolume(
  id: string,
  { keys, filesystem }: ConfiguredVolume,
  { boot, reported, isAssumed }: VolumeObservation,
  known: MachineVolume | undefined,
): MachineVolume | undefined {
  const report = reported.get(id);
  const configuredKeys = [...keys];
  if (known !== undefined && (report?.state !== "open" || known.openedInBoot === boot)) {
    const { $typeName: _, ...unchanged } = known;
    return create(MachineVolumeSchema, { ...unchanged, configuredKeys });
  }
  if (report?.state === "open") {
    return create(MachineVolumeSchema, {
      id,
      openedInBoot: boot,
      isEncrypted: report.isEncrypted,
      filesystem: filesystem && report.filesystem,
      configuredKeys,
      bootKeys: configuredKeys,
      storedKeys: storedKeysOf(id, keys, report, known?.openedInBoot ? known : undefined),
      failedSlots: [...report.failedSlots],
      isAssumed,
    });
  }
  // A volume that has never opened must accept any fix. A system volume opens later in the boot.
  if (report !== undefined && (report.state === "unusable" || !SYSTEM_VOLUMES.includes(id))) return;
  const isEncrypted = keys.length > 0;
  const assumed = { isEncrypted, filesystem, storedKeys: configuredKeys, isAssumed };
  return create(MachineVolumeSchema, { id, configuredKeys, ...assumed });
}

/** Updates the record of a machine's volumes. */
export function recordVolumes(
  observation: VolumeObservation,
  recorded: readonly MachineVolume[],
): MachineVolume[] {
  return [...observation.configured].flatMap(([id, volume]) =>
    nextVolume(id, volume, observation, recorded.find((each) => each.id === id)) ?? []
  );
}
