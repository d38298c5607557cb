// SPDX-License-Identifier: AGPL-3.0-or-later

/** The disks of a simulated machine, whose paths change from boot to boot. @module */

import { create } from "@bufbuild/protobuf";
import {
  type DiscoveredVolumeSpec,
  DiscoveredVolumeSpecSchema,
  DiskSpecSchema,
} from "../../../proto/gen/talos/resource/block_pb.ts";
import type { MachineDisk } from "../../../talos/volumes.ts";
import type { Chance } from "../chance.ts";
import { diskContentsOf } from "../../../talos/disk_content.ts";

/** The content of a disk. Talos does not recognize SPDK, the format of Longhorn v2 and Mayastor. */
export type Content = "nothing" | "Ceph" | "SPDK" | "Debian" | "Talos";

/** One disk. */
export interface Disk {
  readonly serial: string;
  readonly size: bigint;
  content: Content;
}

/**
 * The disks with which machines arrive, from the smallest to the largest. No machine has SPDK on its
 * smallest disk and no other content, because Talos reports such a machine exactly like a new one.
 */
export const LAYOUTS = [
  ["nothing"],
  ["nothing", "nothing"],
  ["Ceph", "nothing"],
  ["Ceph", "nothing", "Ceph"],
  ["Debian", "nothing"],
  ["Debian"],
  ["Debian", "SPDK"],
  ["SPDK", "Debian"],
  ["Ceph", "SPDK", "nothing"],
  ["nothing", "SPDK"],
] as const;

/** The formats that Talos's probe finds: on the disk itself, and then on its partitions. */
const FORMATS: Readonly<Record<Content, readonly string[]>> = {
  nothing: [""],
  SPDK: [""],
  Ceph: ["bluestore"],
  Debian: ["gpt", "vfat", "ext4"],
  Talos: [],
};

function discoverVolumes(path: string, content: Content): DiscoveredVolumeSpec[] {
  return FORMATS[content].map((name, at) =>
    create(
      DiscoveredVolumeSpecSchema,
      at === 0
        ? { name, devPath: path }
        : { name, devPath: path + at, parentDevPath: path, partitionIndex: BigInt(at) },
    )
  );
}

/** The disks of one machine. */
export class Disks {
  /** In the order of their paths. */
  all: readonly Disk[];

  constructor(machine: string, contents: readonly Content[]) {
    this.all = contents.map((content, at) => ({
      serial: `${machine}/disk${at}`,
      size: BigInt(at + 1) * 10n ** 11n,
      content,
    }));
  }

  get isInstalled(): boolean {
    return this.all.some(({ content }) => content === "Talos");
  }

  pathOf(disk: Disk): string {
    return `/dev/sd${"abc"[this.all.indexOf(disk)]}`;
  }

  /** The disk that a configuration overwrites. Talos keeps an existing installation. */
  findInstallDisk(path: string): Disk | undefined {
    return this.isInstalled ? undefined : this.all.find((disk) => this.pathOf(disk) === path);
  }

  /** The kernel may find the disks in another order, except for the one that it has booted from. */
  probe(chance: Chance): void {
    if (chance.happens(0.5)) return;
    const others = this.all.filter(({ content }) => content !== "Talos");
    this.all = this.all.map((disk) => disk.content === "Talos" ? disk : others.pop() ?? disk);
  }

  /** The disks as Talos reports them. */
  read(): MachineDisk[] {
    const contents = diskContentsOf(
      this.all.flatMap((disk) => discoverVolumes(this.pathOf(disk), disk.content)),
      [],
    );
    return this.all.map((disk) => {
      const [{ serial, size, content }, devPath] = [disk, this.pathOf(disk)];
      const probed = contents.get(devPath);
      return {
        name: devPath.replace("/dev/", ""),
        spec: create(DiskSpecSchema, { devPath, serial, size }),
        isSystemDisk: content === "Talos",
        ...probed && { content: probed },
      };
    });
  }
}
