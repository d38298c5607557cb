// SPDX-License-Identifier: AGPL-3.0-or-later

/** The system disk of an emulated machine: the data that survives a reboot. @module */

/** An installed Talos. */
export interface Installation {
  /** For example `/dev/vda`. */
  readonly disk: string;
  readonly image: string;
  /** The installed Talos version, with the `v` prefix. */
  readonly version: string;
  /** The ID of the image schematic; empty when the image has none. */
  readonly schematic: string;
  /** The text of the schematic. */
  readonly schematicText?: string;
  /** The boot entry's extra kernel arguments. Absent on disks that an earlier release stored. */
  readonly kernelArgs?: string;
  /** Absent for GRUB. */
  readonly hasSystemdBoot?: boolean;
  /** The system in the other boot entry. */
  readonly other?: Installation;
}

/** The emulated contents of a system disk's partitions. */
export interface SystemDisk {
  /** Boot assets; absent on an empty disk. */
  installation?: Installation;
  /** The path of a disk that has Talos's partitions and no bootloader: its installer did not finish. */
  partitioned?: string;
  /** The META partition; values written before an installation are in memory only. */
  readonly meta: Map<number, string>;
  /** The STATE partition: the configuration, and one that is staged for the next boot. */
  config?: string;
  stagedConfig?: string;
  /** The UUID that the node identity in STATE derives from, if the disk came from other hardware. */
  identity?: string;
  /** The member ID in etcd's data directory, on the EPHEMERAL or the ETCD partition. */
  etcdMemberId?: bigint;
  /** The CA that signed the kubelet's client certificate, PEM; in the kubelet's directory. */
  kubeletCa?: string;
  /** The volumes that the configuration puts on their own partitions instead of on EPHEMERAL. */
  separateVolumes?: readonly SeparateVolume[];
  /** The content of the formatted volumes: a plain file system, or the key slots of LUKS2. */
  volumes?: Partial<Record<PartitionLabel, "xfs" | readonly KeySlot[]>>;
}

/** A key slot of a LUKS2 header. */
export interface KeySlot {
  readonly slot: number;
  /** The SHA-256 of the passphrase. */
  readonly digest: string;
  /** The token of a KMS key, base64. */
  readonly sealedData?: string;
}

/** The META key that lists the encryption keys of STATE. */
export const META_STATE_ENCRYPTION = 0x09;

/** Labels of partitions that a reset may name. */
export const PARTITION_LABELS = ["EFI", "BIOS", "BOOT", "META", "STATE", "EPHEMERAL"] as const;

/** The volumes that Talos 1.14 and later can put on their own partitions. */
export const SEPARATE_VOLUMES = ["ETCD", "CRI", "KUBELET", "LOG"] as const;

/** The name of such a volume, and the label of its partition. */
export type SeparateVolume = typeof SEPARATE_VOLUMES[number];

/** The label of a partition. */
export type PartitionLabel = typeof PARTITION_LABELS[number] | SeparateVolume;

/** An empty disk. */
export function emptyDisk(): SystemDisk {
  return { meta: new Map() };
}

/** A copy of a machine's disk, for other hardware. The copy has the same node identity and token. */
export function copyDisk(
  { disk, uuid }: { readonly disk: SystemDisk; readonly uuid: string },
): SystemDisk {
  const identity = disk.config === undefined ? {} : { identity: disk.identity ?? uuid };
  return { ...structuredClone(disk), ...identity };
}

/** The path of the disk with a META partition, which Talos takes for its system disk. */
export function systemDiskPath({ installation, partitioned }: SystemDisk): string | undefined {
  return installation?.disk ?? partitioned;
}

/** Whether a text is the label of a partition that every installed machine has. */
export function isPartitionLabel(text: string): text is PartitionLabel {
  return (PARTITION_LABELS as readonly string[]).includes(text);
}

/** Whether a text names a volume that may have a partition of its own. */
export function isSeparateVolume(text: string): text is SeparateVolume {
  return (SEPARATE_VOLUMES as readonly string[]).includes(text);
}

/** Wipes partitions. */
export function wipePartitions(disk: SystemDisk, labels: Iterable<PartitionLabel>): void {
  for (const label of labels) {
    delete disk.volumes?.[label];
    switch (label) {
      case "EFI":
      case "BIOS":
      case "BOOT":
        delete disk.installation;
        break;
      case "META":
        disk.meta.clear();
        delete disk.partitioned;
        break;
      case "STATE":
        delete disk.config;
        delete disk.stagedConfig;
        delete disk.identity;
        disk.meta.delete(META_STATE_ENCRYPTION);
        break;
      case "EPHEMERAL":
        if (disk.separateVolumes?.includes("ETCD") !== true) delete disk.etcdMemberId;
        if (disk.separateVolumes?.includes("KUBELET") !== true) delete disk.kubeletCa;
        break;
      default:
        if (label === "ETCD") delete disk.etcdMemberId;
        if (label === "KUBELET") delete disk.kubeletCa;
        disk.separateVolumes = disk.separateVolumes?.filter((volume) => volume !== label) ?? [];
    }
  }
  // Once all separate volumes are wiped, the next boot partitions the disk again.
  if (disk.separateVolumes?.length === 0) delete disk.separateVolumes;
}
