// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, rejects, strictEqual } from "node:assert/strict";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { A, B, CEPH, createMachine, type Disk, EMPTY, SYSTEM } from "./testing_disks.ts";

const TB = 10n ** 12n;
const OLD: Disk = { serial: "OLD", size: TB, content: SYSTEM };
const OSD: Disk = { serial: "OSD", content: CEPH };
const LARGE: Disk = { serial: "LARGE", size: 4n * TB, content: EMPTY };
const UNREAD: Disk = { serial: "UNREAD", content: undefined };
const LUN: Disk = { serial: "LUN", transport: "fc", content: EMPTY };
const STICK: Disk = { transport: "usb", content: { ...SYSTEM, formats: ["iso9660"] } };

/** The install disk, and the verdict. */
async function outcomeOf(
  disks: readonly Disk[],
  { patches = [], earlier = [] }: { patches?: string[]; earlier?: readonly Disk[] } = {},
): Promise<string> {
  const machine = createMachine();
  await machine.report(...earlier);
  await machine.report(...disks);
  machine.join(patches);
  const path = await machine.report(...disks);
  if (!path) return "none";
  const isHeld = await machine.hold() !== undefined;
  const check = machine.check(path, ...disks);
  await (isHeld ? rejects(check, /rollout approve/) : check);
  return `${path} ${isHeld ? "wait" : (await machine.pending()).length > 0 ? "warn" : "go"}`;
}

Deno.test("a new machine installs on its smallest disk without a question", async () => {
  const cloudInit: Disk = { size: 1_000_000n, content: STICK.content };
  const partitionedStick: Disk = { ...STICK, content: SYSTEM };
  for (const other of [B, STICK, partitionedStick, cloudInit, { ...LUN, content: CEPH }]) {
    strictEqual(await outcomeOf([LARGE, A, other]), "/dev/sdb go");
  }
  strictEqual(await outcomeOf([STICK, { ...LARGE, transport: "usb" }]), "/dev/sdb go");
});

Deno.test("the disk of an old system is proposed before disks of no known format", async () => {
  for (const other of [A, LARGE, OSD, UNREAD, LUN, { ...LARGE, content: SYSTEM }]) {
    strictEqual(await outcomeOf([other, OLD]), "/dev/sdb wait");
  }
  strictEqual(await outcomeOf([STICK, OLD]), "/dev/sdb wait");
});

Deno.test("a disk of no known format in a used machine needs a selection or a confirmation", async () => {
  for (const used of [OSD, UNREAD]) {
    strictEqual(await outcomeOf([used, LARGE, A]), "/dev/sdc wait");
  }
  const [selects, mounts] = ["install: {disk: /dev/sdb}", "disks: [{device: /dev/sda}]"]
    .map((text) => ({ patches: [`machine: {${text}}`] }));
  strictEqual(await outcomeOf([OSD, LARGE, A], selects), "/dev/sdb go");
  strictEqual(await outcomeOf([OSD, A], mounts), "/dev/sdb go");
  strictEqual(await outcomeOf([OSD, A, LARGE], mounts), "/dev/sdb wait");
});

Deno.test("a LUN is chosen only on a machine without a local disk", async () => {
  const fabric: Disk = { ...LUN, transport: "nvme", busPath: "/virtual/nvme-fabrics/ctl" };
  for (const lun of [LUN, { ...LUN, transport: "iscsi" }, fabric]) {
    strictEqual(await outcomeOf([lun, LARGE]), "/dev/sdb go");
    strictEqual(await outcomeOf([lun, OSD]), "none");
    strictEqual(await outcomeOf([lun, { ...A, transport: "usb" }]), "none");
    strictEqual(await outcomeOf([lun, STICK]), "/dev/sda go");
  }
  const patches = ["machine: {install: {disk: /dev/sda}}"];
  strictEqual(await outcomeOf([LUN, A], { patches }), "/dev/sda go");
  strictEqual(await outcomeOf([{ ...LUN, content: SYSTEM }, A]), "/dev/sdb wait");
});

Deno.test("a wiped system disk is used again, and a data disk does not replace a failed one", async () => {
  const earlier = [A, OSD, { ...LARGE, systemDisk: true }];
  strictEqual(await outcomeOf(earlier), "/dev/sdc go");
  strictEqual(await outcomeOf([A, OSD, LARGE], { earlier }), "/dev/sdc go");
  strictEqual(await outcomeOf([A], { earlier }), "/dev/sda wait");
  strictEqual(await outcomeOf([A, { ...LARGE, serial: "NEW" }], { earlier }), "/dev/sdb go");
});

Deno.test("a machine looks new again when its other disk is read as blank, not when it fails", async () => {
  for (const used of [OSD, UNREAD]) {
    const machine = createMachine();
    await machine.report(A, used);
    machine.join();
    await machine.report(A);
    match((await machine.hold())?.message ?? "", /does not recognize: the machine also has/);
    await machine.report(A, { ...used, content: EMPTY });
    strictEqual(await machine.hold(), undefined);
  }
});

Deno.test("a disk that 0.5.0 has chosen stays chosen, and waits only if it was a guess", async () => {
  const cases = [
    [LARGE, A, undefined],
    [LARGE, OSD, "InstallDiskHasData"],
    [LARGE, OLD, "InstallDiskHasData"],
    [LUN, LARGE, "NoInstallDisk"],
  ] as const;
  for (const [chosen, other, code] of cases) {
    const machine = createMachine();
    machine.join();
    await machine.report(chosen);
    const { disk, inputsSha256 = "" } = (await machine.status())?.spec.choice ?? {};
    machine.put(MachineInstallDiskStatus, { disk: "/dev/sda", choice: { disk, inputsSha256 } });
    await machine.report(chosen, other);
    strictEqual((await machine.hold())?.code, code);
    strictEqual((await machine.status())?.spec.choice?.disk?.serial, chosen.serial);
    strictEqual(await machine.report({ ...chosen, systemDisk: true }, other), "/dev/sda");
    strictEqual(await machine.hold(), undefined);
  }
});

Deno.test("a bootable disk that stays is a warning, unless it is USB boot media", async () => {
  const patches = ["machine: {install: {disk: /dev/sdb}}"];
  strictEqual(await outcomeOf([OLD, A], { patches }), "/dev/sdb warn");
  strictEqual(await outcomeOf([STICK, A], { patches }), "/dev/sdb go");
});

Deno.test("a disk of no known format is not taken because the disks with data go missing", async () => {
  for (const before of [[LUN, OSD], [{ ...LUN, content: undefined }, OSD]]) {
    for (const hasWaited of [true, false]) {
      const machine = createMachine();
      await machine.report(...before);
      machine.join();
      if (hasWaited) strictEqual(await machine.report(...before), "");
      await machine.report(LUN);
      await rejects(machine.check("/dev/sda", LUN), /also has .*Ceph.*rollout approve/);
    }
  }
});

Deno.test("a new machine that is added before its disks are read installs without a question", async () => {
  const machine = createMachine();
  machine.join();
  await machine.report({ ...LARGE, content: undefined }, { ...A, content: undefined });
  strictEqual(await machine.report(LARGE, A), "/dev/sdb");
  await machine.check("/dev/sdb", LARGE, A);
});

Deno.test("a proposed disk needs no confirmation once it is wiped", async () => {
  const machine = createMachine();
  machine.join();
  await machine.report(OLD, OSD);
  await machine.report({ ...OLD, content: EMPTY }, OSD);
  await machine.check("/dev/sda", { ...OLD, content: EMPTY }, OSD);
});

Deno.test("a new machine of a class or provider installs unattended, also if it is allocated before its disks are read", async () => {
  const unread = [LARGE, A].map((disk) => ({ ...disk, content: undefined }));
  for (const source of [MachineClass, InfraProvider]) {
    for (const early of [[LARGE, A], unread, []]) {
      const machine = createMachine();
      machine.put(MachineSet, { machineAllocation: { name: "p" } }, "s");
      machine.put(source, {}, "p");
      await machine.report(...early);
      machine.join();
      await machine.report(...early);
      strictEqual(await machine.report(LARGE, A), "/dev/sdb");
      strictEqual(await machine.hold(), undefined);
      await machine.check("/dev/sdb", LARGE, A);
    }
  }
});

Deno.test("an old system's disk that was wiped before the plan is preferred to a smaller one", async () => {
  const wiped = { ...OLD, content: EMPTY };
  strictEqual(await outcomeOf([A, wiped], { earlier: [A, OLD] }), "/dev/sdb go");
  strictEqual(await outcomeOf([A, wiped]), "/dev/sda go");
});
