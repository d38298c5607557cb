// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads a machine's disks and volumes directly from the machine, instead of from the mirrored
 * copies.
 *
 * @module
 */

import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { fromBinary } from "@bufbuild/protobuf";
import {
  DeviceSpecSchema,
  DiscoveredVolumeSpecSchema,
  type DiskSpec,
  DiskSpecSchema,
  SystemDiskSpecSchema,
  VolumeStatusSpecSchema,
} from "../proto/gen/talos/resource/block_pb.ts";
import {
  BlockEncryptionProviderType,
  BlockFilesystemType,
  BlockVolumePhase,
  BlockVolumeType,
} from "../proto/gen/talos/resource/enums_pb.ts";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { SEPARATE_VOLUMES } from "./config/encryption.ts";
import type { TalosSession } from "./session.ts";
import type { DiskContent } from "../proto/gen/batuta/disk_pb.ts";
import { diskContentsOf } from "./disk_content.ts";

/** A disk of a machine. */
export interface MachineDisk {
  /** For example `vda`. */
  readonly name: string;
  readonly spec: DiskSpec;
  readonly isSystemDisk: boolean;
  /** The labels of the system disk's partitions that contain data; only with `withPartitions`. */
  readonly filledPartitions?: readonly string[];
  /** The content of any other disk, if it is known; only with `withPartitions`. */
  readonly content?: DiskContent | undefined;
}

type State = TalosSession["state"];
type CallOptions = Parameters<State["list"]>[1];

/** The disks of a machine at this moment. */
export async function readDisks(
  state: State,
  options: CallOptions,
  withPartitions = false,
): Promise<readonly MachineDisk[]> {
  const [system] = await list(state, "SystemDisks", SystemDiskSpecSchema, options);
  const disks = await list(state, "Disks", DiskSpecSchema, options);
  const specsOf = async <S extends DescMessage>(kind: string, schema: S) =>
    withPartitions ? (await listIfKnown(state, kind, schema, options)).map(([, spec]) => spec) : [];
  const volumes = await specsOf("DiscoveredVolumes", DiscoveredVolumeSpecSchema);
  const contents = diskContentsOf(volumes, await specsOf("BlockDevices", DeviceSpecSchema));
  return disks.map(([name, spec]) => {
    const isSystemDisk = system !== undefined && system[1].devPath === spec.devPath;
    if (!withPartitions) return { name, spec, isSystemDisk };
    if (!isSystemDisk) return { name, spec, isSystemDisk, content: contents.get(spec.devPath) };
    // The `name` of a volume is the type of its content, such as `xfs` or `luks`.
    const filledPartitions = volumes
      .filter((volume) => volume.parentDevPath === spec.devPath && volume.name !== "")
      .map(({ partitionLabel }) => partitionLabel);
    return { name, spec, isSystemDisk, filledPartitions };
  });
}

/** A volume as Talos reports it. */
export interface ReportedVolume {
  /** An unusable volume has failed, or is a directory and has no partition. */
  readonly state: "open" | "pending" | "unusable";
  readonly isEncrypted: boolean;
  /** Such as `xfs`; empty if it has none. */
  readonly filesystem: string;
  /** The types of the keys that were configured when Talos opened the volume. */
  readonly keyTypes: readonly string[];
  /** The slots that Talos then failed to store or to check. */
  readonly failedSlots: readonly number[];
}

/** The volumes of a machine by their IDs; none for a Talos version that does not report them. */
export async function readVolumes(
  state: State,
  options: CallOptions,
): Promise<ReadonlyMap<string, ReportedVolume>> {
  return new Map((await listVolumes(state, options)).map(([id, spec]) => [id, {
    state: spec.phase === BlockVolumePhase.VOLUME_PHASE_FAILED ||
        spec.type === BlockVolumeType.VOLUME_TYPE_DIRECTORY
      ? "unusable"
      : spec.phase === BlockVolumePhase.VOLUME_PHASE_READY
      ? "open"
      : "pending",
    isEncrypted: spec.encryptionProvider !== BlockEncryptionProviderType.ENCRYPTION_PROVIDER_NONE,
    filesystem: spec.filesystem === BlockFilesystemType.FILESYSTEM_TYPE_NONE
      ? ""
      : (BlockFilesystemType[spec.filesystem] ?? "").replace("FILESYSTEM_TYPE_", "").toLowerCase(),
    keyTypes: spec.configuredEncryptionKeys,
    failedSlots: spec.encryptionFailedSyncs.flatMap((text) =>
      /key slot (\d+)/.exec(text)?.slice(1).map(Number) ?? []
    ),
  }]));
}

function listVolumes(state: State, options: CallOptions) {
  return listIfKnown(state, "VolumeStatuses", VolumeStatusSpecSchema, options);
}

function listIfKnown<S extends DescMessage>(
  state: State,
  kind: string,
  schema: S,
  options: CallOptions,
) {
  return list(state, kind, schema, options).catch((error) => {
    // This Talos version has no such resources.
    if (codeOf(error) === "permissionDenied") return [];
    throw error;
  });
}

/** The volumes that store cluster membership. META and the boot assets are kept. */
const MEMBERSHIP = ["EPHEMERAL", "STATE"];

/**
 * The volumes to wipe when a machine leaves its cluster. Directory volumes have no location, and
 * are wiped with their parent volume.
 */
export async function clusterVolumes(
  state: State,
  options: CallOptions,
): Promise<readonly string[]> {
  const volumes = await listVolumes(state, options);
  const separate = volumes.filter(([id, { location }]) =>
    SEPARATE_VOLUMES.includes(id) && location !== ""
  );
  return [...MEMBERSHIP, ...separate.map(([id]) => id)];
}

/** Waits until Talos has discovered a volume; the options' deadline bounds the wait. */
export async function untilVolumeReady(
  state: State,
  id: string,
  options: CallOptions,
): Promise<void> {
  const request = {
    namespace: "runtime",
    type: "VolumeStatuses.block.talos.dev",
    id,
    apiVersion: 1,
  };
  let reported = "";
  try {
    for await (const { event } of state.watch(request, options)) {
      for (const { resource } of event) {
        const bytes = resource?.spec?.protoSpec ?? new Uint8Array();
        const { phase, errorMessage } = fromBinary(VolumeStatusSpecSchema, bytes);
        if (phase === BlockVolumePhase.VOLUME_PHASE_READY) return;
        reported = errorMessage && `: ${errorMessage}`;
      }
    }
  } catch (error) {
    if (codeOf(error) !== "deadlineExceeded") throw error;
  }
  throw new CodedError(
    "unavailable",
    `Talos has not discovered the volume ${id} on the machine's disks, or it is not ready${reported}`,
  );
}

async function list<S extends DescMessage>(
  state: State,
  kind: string,
  schema: S,
  options: CallOptions,
): Promise<(readonly [string, MessageShape<S>])[]> {
  const found: (readonly [string, MessageShape<S>])[] = [];
  const query = { namespace: "runtime", type: `${kind}.block.talos.dev` };
  for await (const { resource } of state.list(query, options)) {
    const spec = fromBinary(schema, resource?.spec?.protoSpec ?? new Uint8Array());
    found.push([resource?.metadata?.id ?? "", spec]);
  }
  return found;
}
