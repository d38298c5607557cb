// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import type { DiskContent } from "../../../proto/gen/batuta/disk_pb.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { prepareDisk } from "./install_disk_check.ts";
import { A, B, CEPH, createMachine, type Disk, EMPTY, SYSTEM } from "./testing_disks.ts";

function contentOf(like: DiskContent, ...formats: string[]): DiskContent {
  return { ...like, summary: formats.join(", "), formats };
}

function pair(content: DiskContent): Disk[] {
  return [{ ...A, content }, { ...B, content }];
}

function array(name: string, format: string, secondaryDisks = ["sda", "sdb"]): Disk {
  const content = { ...contentOf(CEPH, format), isArrayOfPartitions: true };
  return { devPath: `/dev/${name}`, transport: "", secondaryDisks, content };
}

const MEMBERS = pair(contentOf(SYSTEM, "linux_raid_member", "vfat"));
const WHOLE_MEMBERS = pair(contentOf(CEPH, "linux_raid_member"));
const [SWAP, ROOT] = [array("md126", "swap"), array("md127", "ext4")];
const RENTED = [...MEMBERS, SWAP, ROOT];

async function add(disks: readonly Disk[], install = "", talos?: string) {
  const machine = createMachine(talos);
  await machine.report(...disks);
  machine.join(install ? [`machine: {install: ${install}}`] : []);
  const path = await machine.report(...disks);
  const message = (await machine.hold())?.message ?? "";
  const acknowledge = () => machine.put(RiskAcknowledgement, {}, /c-\w{10}/.exec(message)?.[0]);
  return { ...machine, path, message, acknowledge };
}

Deno.test("one acknowledgement names the arrays of the install disk, and no other", async () => {
  const disks = [...RENTED, array("md0", "xfs", ["sdb"])];
  for (const install of ["", "{disk: /dev/sda}", "{diskSelector: {size: 9GB}}"]) {
    const machine = await add(disks, install);
    match(machine.message, /destroys the arrays \/dev\/md126 .*sda and .*sdb.*swap.*md127 .*ext4/);
    doesNotMatch(machine.message, /md0/);
    await rejects(machine.check("/dev/sda", ...disks), /rollout approve/);
    machine.acknowledge();
    deepStrictEqual(await machine.check("/dev/sda", ...disks), ["/dev/md126", "/dev/md127"]);
  }
});

Deno.test("an acknowledgement outlasts a reboot between the destruction of two arrays", async () => {
  const machine = await add(RENTED);
  machine.acknowledge();
  await machine.report(...MEMBERS, { ...SWAP, content: undefined }, ROOT);
  await machine.report();
  const renamed = [...MEMBERS.toReversed(), array("md0", "ext4")];
  await machine.report(...renamed);
  deepStrictEqual(await machine.check("/dev/sdb", ...renamed), ["/dev/md0"]);
  for (const content of [contentOf(SYSTEM, "vfat"), contentOf(CEPH), EMPTY]) {
    await machine.report(...pair(content));
    strictEqual(await machine.hold(), undefined);
    deepStrictEqual(await machine.check("/dev/sda", ...pair(content)), []);
  }
});

Deno.test("an acknowledgement covers no other array, member or content", async () => {
  const machine = await add(RENTED);
  machine.acknowledge();
  const changed = [
    [...RENTED, array("md0", "ext4")],
    [...MEMBERS, SWAP, array("md127", "xfs")],
    [...MEMBERS, SWAP, { ...ROOT, size: 7_000_000_000n }],
    [...MEMBERS, { ...A, serial: "C" }, SWAP, array("md127", "ext4", ["sda", "sdc"])],
    pair(contentOf(SYSTEM, "vfat", "xfs")),
  ];
  for (const disks of changed) {
    await rejects(machine.check("/dev/sda", ...disks), /rollout approve/);
  }
  const unread = { ...ROOT, content: undefined };
  await rejects(machine.check("/dev/sda", ...MEMBERS, unread), /md127, which cannot be read/);
});

Deno.test("the member of an array of disks is proposed only if the array has a system", async () => {
  const [data, spare] = [{ ...ROOT, content: CEPH }, { ...A, serial: "C" }];
  match(
    (await add([...WHOLE_MEMBERS, { ...ROOT, content: SYSTEM }])).message,
    /destroys the array /,
  );
  for (const members of [WHOLE_MEMBERS, pair(EMPTY)]) {
    strictEqual((await add([...members, data])).path, "");
    const beside = await add([...members, spare, data]);
    deepStrictEqual([beside.path, (await beside.pending()).length], ["/dev/sdc", 1]);
    match((await add([...members, data], "{disk: /dev/sda}")).message, /destroys the array /);
    strictEqual((await add([...members, data], "{disk: /dev/md127}")).path, "/dev/md127");
  }
  const disks = [...MEMBERS, spare, ROOT];
  strictEqual((await add(disks, "{diskSelector: {size: 9GB}}")).path, "/dev/sdc");
});

Deno.test("an array of partitions, and a disk that Talos cannot free, are refused", async () => {
  match((await add(RENTED, "{disk: /dev/md127}")).message, /array of partitions/);
  match((await add(RENTED, "", "v1.13.9")).message, /no disk that can be used/);
  const nested = [...RENTED, array("dm-0", "xfs", ["md127"])];
  match((await add(nested, "{disk: /dev/sda}")).message, /a part of "\/dev\/md127"/);
});

Deno.test("prepareDisk() destroys each array once, and stops when the disks change", async () => {
  const machine = await add(RENTED);
  machine.acknowledge();
  const destroyed: string[] = [];
  const prepare = (later: readonly Disk[]) =>
    prepareDisk(
      () => machine.check("/dev/sda", ...destroyed.length === 0 ? RENTED : later),
      (path) => Promise.resolve(void destroyed.push(path)),
    );
  await prepare(RENTED);
  deepStrictEqual(destroyed.splice(0), ["/dev/md126", "/dev/md127"]);
  await rejects(prepare([...MEMBERS, array("md127", "xfs")]), /rollout approve/);
  deepStrictEqual(destroyed, ["/dev/md126"]);
});
