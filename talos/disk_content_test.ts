// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { DiskContent_Kind as Kind } from "../proto/gen/batuta/disk_pb.ts";
import {
  DeviceSpecSchema,
  DiscoveredVolumeSpecSchema as Volume,
} from "../proto/gen/talos/resource/block_pb.ts";
import { diskContentsOf } from "./disk_content.ts";

const PARTITION = create(DeviceSpecSchema, { type: "partition", parent: "sda" });

Deno.test("diskContentsOf() tells empty disks, operating systems and data apart", () => {
  const [efi, bios] = [{ name: "vfat" }, { partitionType: "21686148-6449-6e6f-744e-656564454649" }];
  const cases = [
    ["", [], Kind.EMPTY, ""],
    ["gpt", [], Kind.EMPTY, ""],
    ["bluestore", [], Kind.DATA, "Ceph bluestore"],
    ["ext4", [], Kind.DATA, "ext4"],
    ["iso9660", [], Kind.OPERATING_SYSTEM, "iso9660"],
    ["gpt", [{}], Kind.DATA, "1 partition: unrecognized"],
    ["gpt", [{ name: "xfs", label: "db" }], Kind.DATA, '1 partition: xfs "db"'],
    ["gpt", [{ name: "xfs", label: "root" }], Kind.OPERATING_SYSTEM, '1 partition: xfs "root"'],
    ["gpt", [efi, { name: "ext4" }], Kind.OPERATING_SYSTEM, "2 partitions: vfat, ext4"],
    ["gpt", [bios, {}], Kind.OPERATING_SYSTEM, "2 partitions: unrecognized"],
    ["gpt", [efi, { name: "bluestore" }], Kind.DATA, "2 partitions: vfat, Ceph bluestore"],
    ["gpt", [{ ...efi, partitionLabel: "u-a" }], Kind.DATA, '1 partition: vfat "u-a"'],
  ] as const;
  for (const [name, partitions, kind, summary] of cases) {
    const content = diskContentsOf([
      create(Volume, { devPath: "/dev/sda", name }),
      ...partitions.map((each) => create(Volume, { parentDevPath: "/dev/sda", ...each })),
    ], []).get("/dev/sda");
    deepStrictEqual([content?.kind, content?.summary], [kind, summary]);
  }
});

Deno.test("diskContentsOf() sees the partitions of an MBR, which Talos does not probe", () => {
  const disks = ["/dev/sda", "/dev/sdb"].map((devPath) => create(Volume, { devPath }));
  const contents = diskContentsOf(disks, [PARTITION, PARTITION]);
  deepStrictEqual([...contents.values()].map(({ kind, summary }) => [kind, summary]), [[
    Kind.OPERATING_SYSTEM,
    "2 partitions",
  ], [Kind.EMPTY, ""]]);
});

Deno.test("diskContentsOf() knows nothing of a disk that was not probed", () => {
  strictEqual(diskContentsOf([], [PARTITION]).size, 0);
});

Deno.test("diskContentsOf() takes a file system on a whole disk for data, whatever its label", () => {
  for (const name of ["ext4", "extfs", "xfs"]) {
    const disk = create(Volume, { devPath: "/dev/sda", name, label: "root" });
    strictEqual(diskContentsOf([disk], []).get("/dev/sda")?.kind, Kind.DATA);
  }
});

Deno.test("diskContentsOf() tells an array of partitions from an array of disks", () => {
  const disks = ["sda", "nvme0n1", "md0"].map((name) =>
    create(Volume, { devPath: `/dev/${name}` })
  );
  const found = [["sda", "nvme0n1"], ["sda", "nvme0n1p2"]].map((secondaries) => {
    const devicePath = "/sys/devices/virtual/block/md0";
    const array = create(DeviceSpecSchema, { type: "disk", devicePath, secondaries });
    return diskContentsOf(disks, [array]).get("/dev/md0")?.isArrayOfPartitions;
  });
  deepStrictEqual(found, [false, true]);
});
