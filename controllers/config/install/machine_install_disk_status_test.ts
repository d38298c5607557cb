// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDeviceSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { MachineInstallDiskConfig } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { planMachineInstallDiskStatus } from "./machine_install_disk_status.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const GB = 1_000_000_000n;
const SMALL = { devPath: "/dev/sdb", size: 4n * GB };
const NVME = {
  devPath: "/dev/nvme0n1",
  size: 500n * GB,
  symlinks: ["/dev/disk/by-id/nvme-a"],
};
const HDD = { devPath: "/dev/sda", size: 100n * GB };
const CD = { devPath: "/dev/sr0", size: 10n * GB, cdrom: true };
const STICK = { devPath: "/dev/sdc", size: 10n * GB, readonly: true };

type Device = Exclude<
  MessageInitShape<typeof MachineStatusSpec_HardwareStatus_BlockDeviceSchema>,
  Message
>;

function choose(
  blockdevices: readonly Device[],
  wanted?: { disk?: string; diskSelector?: string },
  patches: string[] = [],
) {
  const status = fakeResource(MachineStatus, ID, {
    hardware: {
      blockdevices: blockdevices.map((each) => ({ content: { kind: Kind.EMPTY }, ...each })),
    },
  });
  const plan = planMachineInstallDiskStatus(status, {
    node: undefined,
    current: undefined,
    installation: undefined,
    applied: undefined,
    config: wanted && fakeResource(MachineInstallDiskConfig, ID, wanted),
    patches: fakeResource(ClusterMachineConfigPatch, ID, { patches }),
  });
  if (plan.kind !== "write") throw new Error(`Unexpected ${plan.kind}`);
  return plan.spec;
}

Deno.test("planMachineInstallDiskStatus() takes the smallest disk that is large enough", () => {
  strictEqual(choose([SMALL, NVME, HDD, CD, STICK]).disk, "/dev/sda");
});

Deno.test("planMachineInstallDiskStatus() keeps the existing system disk", () => {
  strictEqual(choose([HDD, { ...NVME, systemDisk: true }]).disk, "/dev/nvme0n1");
});

Deno.test("planMachineInstallDiskStatus() explains why each disk is unusable", () => {
  const disks = choose([SMALL, HDD, CD, STICK]).disks?.map((
    { devPath, selectable, skipReason },
  ) => [
    devPath,
    selectable,
    skipReason,
  ]);
  deepStrictEqual(disks, [
    ["/dev/sda", true, ""],
    ["/dev/sdb", false, "it is smaller than 5 GB"],
    ["/dev/sdc", false, "it is read-only"],
    ["/dev/sr0", false, "it is a CD drive"],
  ]);
});

Deno.test("planMachineInstallDiskStatus() uses the disk that the user names by path or symlink", () => {
  strictEqual(choose([HDD, NVME], { disk: "/dev/nvme0n1" }).disk, "/dev/nvme0n1");
  strictEqual(choose([HDD, NVME], { disk: "/dev/disk/by-id/nvme-a" }).disk, "/dev/nvme0n1");
});

Deno.test("planMachineInstallDiskStatus() never falls back from the user's selection", () => {
  const cases = [
    [{ disk: "/dev/sdz" }, 'the machine has no disk "/dev/sdz"'],
    [{ disk: "/dev/sdb" }, 'disk "/dev/sdb" cannot be used: it is smaller than 5 GB'],
    [
      { diskSelector: "disk.size > 1u * TB" },
      'disk selector "disk.size > 1u * TB" selects no disk',
    ],
    [
      { diskSelector: "disk.size < 5u * GB" },
      'disk selector "disk.size < 5u * GB" selects no disk that can be used: "/dev/sdb": it is ' +
      "smaller than 5 GB",
    ],
  ] as const;
  for (const [wanted, message] of cases) {
    const spec = choose([SMALL, HDD], wanted);
    deepStrictEqual([spec.disk, spec.message], ["", message]);
  }
  strictEqual(
    choose([SMALL]).message,
    'the machine has no disk that can be used: "/dev/sdb": it is smaller than 5 GB',
  );
});

Deno.test("planMachineInstallDiskStatus() takes a disk on USB only where there is no other", () => {
  const usb = { devPath: "/dev/sda", size: 30n * GB, transport: "usb" };
  const large = { devPath: "/dev/sdb", size: 900n * GB, transport: "sata" };
  strictEqual(choose([usb, large]).disk, "/dev/sdb");
  strictEqual(choose([usb, SMALL]).disk, "/dev/sda");
  strictEqual(choose([usb, large], { disk: "/dev/sda" }).disk, "/dev/sda");
});

Deno.test("planMachineInstallDiskStatus() skips disks that are members of another device", () => {
  const disks = [
    { name: "sda", devPath: "/dev/sda", size: 100n * GB },
    { name: "sdb", devPath: "/dev/sdb", size: 100n * GB },
    { name: "md0", devPath: "/dev/md0", size: 100n * GB, secondaryDisks: ["sda", "sdb"] },
  ];
  const free = { name: "sdc", devPath: "/dev/sdc", size: 900n * GB };
  strictEqual(choose([...disks, free]).disk, "/dev/sdc");
  const { disk, message } = choose(disks);
  strictEqual(disk, "");
  strictEqual(
    message,
    'the machine has no plain disk that can be used, and "/dev/md0" is built on /dev/sda, ' +
      "/dev/sdb: it must be chosen by name",
  );
  strictEqual(choose(disks, { disk: "/dev/md0" }).disk, "/dev/md0");
  strictEqual(
    choose(disks, { disk: "/dev/sdb" }).message,
    'disk "/dev/sdb" cannot be used: it is a part of "/dev/md0"',
  );
});

Deno.test("planMachineInstallDiskStatus() takes the first of equal disks by path", () => {
  const disks = ["sdc", "sdb", "sdaa"].map((name) => ({ devPath: `/dev/${name}`, size: 9n * GB }));
  strictEqual(choose(disks).disk, "/dev/sdaa");
});

Deno.test("planMachineInstallDiskStatus() converts a disk name to a path", () => {
  strictEqual(choose([{ name: "vda", size: 50n * GB }]).disk, "/dev/vda");
  strictEqual(choose([{ name: "vda", size: 50n * GB }], { disk: "/dev/vda" }).disk, "/dev/vda");
  deepStrictEqual(
    [choose([{ size: 50n * GB }]), choose([])].map(({ disk, message }) => [disk, message]),
    [
      ["", 'the machine has no disk that can be used: "?": it has no name'],
      ["", "the machine has not reported any disk yet"],
    ],
  );
});

Deno.test("planMachineInstallDiskStatus() fails if a name matches several disks", () => {
  const symlinks = ["/dev/disk/by-id/wwn-1"];
  const disks = ["/dev/sda", "/dev/sdb"].map((devPath) => ({ devPath, size: 9n * GB, symlinks }));
  const { disk, message } = choose(disks, { disk: "/dev/disk/by-id/wwn-1" });
  deepStrictEqual(
    [disk, message],
    ["", '"/dev/disk/by-id/wwn-1" is the name of several disks: /dev/sda, /dev/sdb'],
  );
});

Deno.test("planMachineInstallDiskStatus() uses the last patch that selects a disk", () => {
  const patch = (disk: string) => `machine:\n  install:\n    disk: ${disk}\n`;
  const patches = [patch("/dev/sda"), "machine: {nodeLabels: {a: b}}", patch("/dev/nvme0n1")];
  strictEqual(choose([HDD, NVME], undefined, patches).disk, "/dev/nvme0n1");
  strictEqual(choose([HDD, NVME], { disk: "/dev/nvme0n1" }, patches).disk, "/dev/nvme0n1");
  const { disk, message } = choose([HDD, NVME], { disk: "/dev/sda" }, patches);
  strictEqual(disk, "");
  strictEqual(
    message,
    "conflicting install disks are selected, '/dev/sda' by its MachineInstallDiskConfig, '/dev/nvme0n1' by a " +
      "patch: keep only one selection",
  );
});

Deno.test("planMachineInstallDiskStatus() follows the disk selector of a patch, as machines do", () => {
  const disks = [
    { ...HDD, transport: "sata", rotational: true, model: "WDC 1" },
    { ...NVME, transport: "nvme", model: "Samsung" },
    { devPath: "/dev/sdd", size: 900n * GB, transport: "sata", model: "WDC 2" },
  ];
  const cases = [
    ["{type: nvme}", "/dev/nvme0n1"],
    ["{size: '>= 600GB', model: WDC*}", "/dev/sdd"],
    ["{type: hdd}", "/dev/sda"],
    ["{size: 100GB}", "/dev/sda"],
    ["{size: much}", ""],
    ["{model: Other*}", ""],
  ] as const;
  for (const [selector, disk] of cases) {
    const patch = `machine: {install: {diskSelector: ${selector}}, nodeLabels: {a: b}}`;
    strictEqual(choose(disks, undefined, [patch]).disk, disk, selector);
  }
  const volume = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n" +
    "provisioning: {diskSelector: {match: 'false'}}\n";
  strictEqual(choose(disks, undefined, [volume]).disk, "/dev/sda");
});

Deno.test("planMachineInstallDiskStatus() follows what several patches select together", () => {
  const disks = [
    { ...HDD, transport: "sata", rotational: true },
    { devPath: "/dev/sdd", size: 900n * GB, transport: "sata", rotational: true },
    { devPath: "/dev/sde", size: 900n * GB, transport: "sata" },
  ];
  const patch = (selector: string) => `machine: {install: {diskSelector: ${selector}}}`;
  const large = [patch("{size: '>= 600GB'}"), patch("{type: hdd}")];
  strictEqual(choose(disks, undefined, large).disk, "/dev/sdd");
  strictEqual(choose(disks, undefined, [...large, patch("{type: ssd}")]).disk, "/dev/sde");
  strictEqual(choose(disks, undefined, [...large, patch("{$patch: delete}")]).disk, "/dev/sda");
});

Deno.test("planMachineInstallDiskStatus() reports a selection made after the installation", () => {
  const { disk, message } = choose([{ ...HDD, systemDisk: true }, NVME], { disk: NVME.devPath });
  strictEqual(disk, "/dev/sda");
  strictEqual(message?.startsWith('Talos is already installed on "/dev/sda"'), true);
});

Deno.test("planMachineInstallDiskStatus() changes its hash with the choice and the disks", () => {
  const hashes = [
    choose([HDD]),
    choose([HDD, NVME]),
    choose([HDD, NVME], { disk: "/dev/sda" }),
  ].map(({ selectionHash }) => selectionHash);
  strictEqual(new Set(hashes).size, 3);
  strictEqual(choose([HDD]).selectionHash, hashes[0]);
});

Deno.test("planMachineInstallDiskStatus() takes the first disk that an expression selects", () => {
  const disks = [SMALL, { ...HDD, devPath: "/dev/sdd" }, NVME, HDD, CD, STICK];
  const cases = [
    ["true", "/dev/nvme0n1"],
    ["disk.transport == '' && disk.size < 200u * GB", "/dev/sda"],
    ["'/dev/disk/by-id/nvme-a' in disk.symlinks", "/dev/nvme0n1"],
    ["disk.symlinks.exists(name, glob('/dev/disk/*/nvme-*', name))", "/dev/nvme0n1"],
    ["size(disk.secondary_disks) == 0 && disk.firmware_version == ''", "/dev/nvme0n1"],
    ["glob('/dev/sd?', disk.dev_path) || glob('*d', disk.dev_path)", "/dev/sdd"],
    ["disk.size > 100u * GB", "/dev/nvme0n1"],
    ["disk.size < 94u * GiB && disk.size > 90u * GiB && !disk.readonly", "/dev/sda"],
    ["glob('/dev/nvme*', disk.dev_path)", "/dev/nvme0n1"],
    ["disk.dev_path.matches('sd[a-z]$') && !system_disk", "/dev/sda"],
  ] as const;
  for (const [diskSelector, disk] of cases) {
    strictEqual(choose(disks, { diskSelector }).disk, disk, diskSelector);
  }
});

Deno.test("planMachineInstallDiskStatus() says what is wrong with an expression", () => {
  const cases = [
    ["disk.size >", /is not valid/],
    ["nobody.knows", /cannot be evaluated/],
    ["disk.nothing == ''", /cannot be evaluated/],
    ["disk.size + 1", /cannot be evaluated/],
    ["disk.dev_path", /must be true or false/],
  ] as const;
  for (const [diskSelector, reason] of cases) {
    const { disk, message } = choose([HDD], { diskSelector });
    strictEqual(disk, "");
    strictEqual(reason.test(message ?? ""), true, diskSelector);
  }
});

Deno.test("planMachineInstallDiskStatus() ignores no field of a patch's selector", () => {
  const disks = [
    { ...HDD, transport: "sata", serial: "1" },
    { ...HDD, devPath: "/dev/sdd", transport: "sata", serial: "0042" },
  ];
  const by = (selector: string) =>
    choose(disks, undefined, [`machine: {install: {diskSelector: ${selector}}}`]);
  strictEqual(by("{serial: 0042}").disk, "/dev/sdd");
  strictEqual(by("{serial: 7}").disk, "");
  const { disk, message } = by("{name: sdd}");
  strictEqual(disk, "");
  strictEqual(message?.includes("diskSelector.name"), true);
});

Deno.test("planMachineInstallDiskStatus() skips a disk whose partition another device uses", () => {
  const disks = [
    HDD,
    NVME,
    { devPath: "/dev/md0", size: 90n * GB, secondaryDisks: ["sda2", "nvme0n1p2"] },
    { devPath: "/dev/nvme0n12", size: 900n * GB },
  ];
  strictEqual(choose(disks).disk, "/dev/nvme0n12");
});

Deno.test("planMachineInstallDiskStatus() takes no disk with data or unknown content", () => {
  const ceph = { kind: Kind.DATA, summary: "Ceph bluestore" };
  const system = { kind: Kind.OPERATING_SYSTEM, summary: "2 partitions" };
  const usb = { devPath: "/dev/sdu", size: 30n * GB, transport: "usb" };
  for (const content of [ceph, undefined]) {
    strictEqual(choose([{ ...HDD, content }, NVME]).disk, "/dev/nvme0n1");
    strictEqual(choose([{ ...HDD, content }, { ...NVME, content }, usb]).disk, "");
  }
  strictEqual(choose([{ ...HDD, content: system }, usb, CD]).disk, "/dev/sda");
  const { disk, message } = choose([{ ...HDD, content: ceph }, usb]);
  deepStrictEqual([disk, message?.includes("/dev/sda (100 GB, Ceph bluestore)")], ["", true]);
});

Deno.test("planMachineInstallDiskStatus() leaves the disks that the configuration uses for data", () => {
  const document = (kind: string, rest: string) =>
    `{apiVersion: v1alpha1, kind: ${kind}, name: data, ${rest}}`;
  const volume = (match: string, more = "") =>
    document("UserVolumeConfig", `provisioning: {diskSelector: {match: '${match}'}}${more}`);
  const small = volume("disk.size < 200u * GB");
  const group = (match: string) =>
    document("LVMVolumeGroupConfig", `provisioning: {volumeSelector: {match: '${match}'}}`);
  const mounted = (path: string) => `machine: {disks: [{device: ${path}}]}`;
  const cases: [string[], string][] = [
    [[mounted("/dev/sda")], NVME.devPath],
    [[mounted("/dev/sda"), mounted("/dev/disk/by-id/nvme-a")], ""],
    [[mounted("/dev/sda"), "machine: {disks: {$patch: delete}}"], HDD.devPath],
    [[small], NVME.devPath],
    [[small, document("UserVolumeConfig", "filesystem: {type: xfs}")], NVME.devPath],
    [[small, document("UserVolumeConfig", "$patch: delete")], HDD.devPath],
    [[small, volume("system_disk")], HDD.devPath],
    [[volume("!system_disk", ", volumeType: disk")], HDD.devPath],
    [[volume("true")], HDD.devPath],
    [[volume("true", ", volumeType: disk")], ""],
    [[group("volume.size < 200u * GB")], NVME.devPath],
    [[group('volume_id == "" && volume.size < 200u * GB')], NVME.devPath],
    [[group('volume_id == "r-data"')], HDD.devPath],
  ];
  for (const [patches, disk] of cases) {
    strictEqual(choose([HDD, NVME], undefined, patches).disk, disk, patches.join());
  }
  // The selector fails for the small disk, which has no symlink.
  const failing = [volume('disk.symlinks[0] == "/dev/disk/by-id/data"')];
  strictEqual(choose([HDD, NVME], undefined, failing).disk, NVME.devPath);
  const { disk, message = "" } = choose([HDD], undefined, failing);
  strictEqual(disk, "");
  match(
    message,
    /may be used by UserVolumeConfig data, whose selector fails: .*select the install/,
  );
});
