// SPDX-License-Identifier: AGPL-3.0-or-later

/** The disks of a simulated machine, whose paths change from boot to boot. @module */

import { create } from "@bufbuild/protobuf";
import { DiskContent_Kind as Kind, DiskContentSchema } from "../../../proto/gen/batuta/disk_pb.ts";
import { DiskSpecSchema } from "../../../proto/gen/talos/resource/block_pb.ts";
import type { MachineDisk } from "../../../talos/volumes.ts";
import type { Chance } from "../chance.ts";

/** What a disk holds. */
export type Content = "nothing" | "Ceph" | "Debian" | "Talos";

/** One disk. */
export interface Disk {
  readonly serial: string;
  readonly size: bigint;
  content: Content;
}

/** The disks with which machines arrive, from the smallest to the largest. */
export const LAYOUTS = [
  ["nothing"],
  ["nothing", "nothing"],
  ["Ceph", "nothing"],
  ["Ceph", "nothing", "Ceph"],
  ["Debian", "nothing"],
  ["Debian"],
] as const;

const KINDS = { nothing: Kind.EMPTY, Ceph: Kind.DATA, Debian: Kind.OPERATING_SYSTEM };

/** The line of a configuration that names the install disk. */
export function installLine(path: string): string {
  return `# install on ${path}\n`;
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
  findInstallDisk(config: string): Disk | undefined {
    return this.isInstalled
      ? undefined
      : this.all.find((disk) => config.includes(installLine(this.pathOf(disk))));
  }

  /** The kernel may find the disks in another order, except for the one that it has booted from. */
  probe(chance: Chance): void {
    if (chance.happens(0.5)) return;
    const others = this.all.filter(({ content }) => content !== "Talos");
    this.all = this.all.map((disk) => disk.content === "Talos" ? disk : others.pop() ?? disk);
  }

  /** The disks as Talos reports them. */
  read(): MachineDisk[] {
    return this.all.map((disk) => {
      const [{ serial, size, content }, devPath] = [disk, this.pathOf(disk)];
      return {
        name: devPath.replace("/dev/", ""),
        spec: create(DiskSpecSchema, { devPath, serial, size }),
        isSystemDisk: content === "Talos",
        ...content !== "Talos" &&
          {
            content: create(DiskContentSchema, {
              kind: KINDS[content],
              summary: content === "nothing" ? "" : content,
            }),
          },
      };
    });
  }
}
