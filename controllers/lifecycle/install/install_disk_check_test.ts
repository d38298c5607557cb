// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_OVERWRITE_OS } from "../../../resources/labels.ts";
import { identifyDisks } from "../../../resources/machine/disks.ts";
import {
  MachineInstallation,
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { requireSameDisk } from "../../config/install/present_disks.ts";
import {
  A,
  B,
  CEPH,
  createMachine,
  devicesOf,
  type Disk,
  EMPTY,
  ID,
  SYSTEM,
} from "./testing_disks.ts";

Deno.test("the disk that a plan saw stays the install disk when the paths change", async () => {
  const twins = (serial: string) =>
    [{ ...A, serial, busPath: "1" }, { ...A, serial, busPath: "2" }] as const;
  for (const [first, second] of [[A, B], twins(""), twins("same")] as const) {
    for (const patches of [[], ["machine: {install: {disk: /dev/sda}}"]]) {
      const machine = createMachine();
      await machine.report(first, second);
      machine.put(MachineSetNode, {});
      await machine.report(second, first);
      strictEqual((await machine.hold())?.code, "WaitingForDependency");
      await rejects(machine.check("/dev/sda", second, first), /not collected/);
      machine.join(patches);
      strictEqual(await machine.report(second, first), "/dev/sdb");
      await machine.check("/dev/sdb", second, first);
      await rejects(machine.check("/dev/sdb", first, second), /is "\/dev\/sda" now/);
      strictEqual(await machine.report(first, second), "/dev/sda");
    }
  }
});

Deno.test("only a new selection or membership replaces a missing install disk", async () => {
  const machine = createMachine();
  machine.join();
  await machine.report(A, B);
  strictEqual(await machine.report(B), "");
  match((await machine.hold())?.message ?? "", /is missing/);
  machine.put(MachineInstallDiskConfig, { disk: "/dev/sda" });
  strictEqual(await machine.report(B), "/dev/sda");
  strictEqual(await machine.report(A), "");
  machine.put(MachineSetNode, {}, ID, { created: { seconds: 77, nanos: 0 } });
  strictEqual(await machine.report(A), "/dev/sda");
});

Deno.test("the last check refuses a disk that has changed since its choice", async () => {
  const machine = createMachine();
  machine.join();
  await machine.report(A);
  await rejects(machine.check("/dev/sda", { ...A, content: CEPH }), /now has Ceph/);
  await rejects(machine.check("/dev/sda", { ...A, content: undefined }), /cannot be read/);
  await rejects(machine.check("/dev/sda", { ...A, readonly: true }), /read-only/);
  await rejects(machine.check("/dev/sda", { ...A, content: SYSTEM }), /rollout approve/);
  await machine.check("/dev/sda", { ...B, systemDisk: true });
});

Deno.test("an acknowledgement covers one content of one disk, also after a reboot", async () => {
  const [machine, ceph] = [createMachine(), { ...A, content: CEPH }];
  machine.join(["machine: {install: {disk: /dev/sda}}"]);
  await machine.report(ceph, B);
  await rejects(machine.check("/dev/sda", ceph, B), /erases \/dev\/sda \(9 GB, Ceph bluestore\)/);
  machine.put(RiskAcknowledgement, {}, /c-\w{10}/.exec((await machine.hold())?.message ?? "")?.[0]);
  await machine.report();
  strictEqual((await machine.pending()).length, 1);
  await machine.report(B, ceph);
  strictEqual(await machine.hold(), undefined);
  await machine.check("/dev/sdb", B, ceph);
  await rejects(machine.check("/dev/sdb", B, { ...A, content: SYSTEM }), /rollout approve/);
});

Deno.test("a consent decides which named disks wait", async () => {
  // The only disk with a system, unknown content and Ceph; then the same beside another disk.
  const cases = [
    [undefined, "wait wait wait wait wait wait"],
    [MachineClass, "go wait wait wait wait wait"],
    [InfraProvider, "go wait wait wait wait wait"],
  ] as const;
  for (const [consenting, expected] of cases) {
    const seen = [];
    for (const others of [[], [B]]) {
      for (const content of [SYSTEM, undefined, CEPH]) {
        const machine = createMachine();
        machine.put(MachineSet, { machineAllocation: { name: "p" } }, "s");
        for (const type of [MachineClass, InfraProvider]) {
          machine.put(type, {}, "p", {
            annotations: { [ANNOTATION_OVERWRITE_OS]: String(type === consenting) },
          });
        }
        machine.join(["machine: {install: {disk: /dev/sda}}"]);
        await machine.report({ ...A, content }, ...others);
        seen.push(await machine.hold() ? "wait" : "go");
      }
    }
    strictEqual(seen.join(" "), expected);
  }
});

Deno.test("an installed member keeps the path in its configuration without a system disk", async () => {
  const machine = createMachine();
  machine.join();
  machine.put(MachineInstallDiskStatus, { disk: "/dev/sda" });
  machine.put(MachineInstallation, { systemDisk: "/dev/sda" });
  machine.put(ClusterMachineConfigStatus, { clusterMachineConfigSha256: "1" });
  const disks = [{ ...A, content: CEPH }, B];
  deepStrictEqual([await machine.report(...disks), await machine.hold()], ["/dev/sda", undefined]);
  await rejects(machine.check("/dev/sda", ...disks));
});

Deno.test("requireSameDisk() refuses another disk at the path, and new data", () => {
  const present = (...disks: Disk[]) =>
    create(MachineStatus.schema, { hardware: { blockdevices: devicesOf(disks) } }).hardware
      ?.blockdevices ?? [];
  const [wanted] = identifyDisks(present({ ...A, content: SYSTEM }, B));
  ok(wanted);
  for (const content of [SYSTEM, EMPTY]) requireSameDisk(wanted, present({ ...A, content }));
  throws(() => requireSameDisk(wanted, present(B, A)), /no longer at that path/);
  throws(() => requireSameDisk(wanted, present({ ...A, content: CEPH })), /now has Ceph/);
});

Deno.test("a data disk does not pass for an old operating system after the boot disk has failed", async () => {
  const [machine, data] = [createMachine(), { ...B, content: SYSTEM }];
  await machine.report({ ...A, systemDisk: true }, data);
  await machine.report(data);
  machine.join();
  strictEqual(await machine.report(data), "");
  await rejects(machine.check("/dev/sda", data), /holds data; select the install disk/);
});

Deno.test("one of two disks with data is not overwritten because the other goes missing", async () => {
  const [first, second] = [{ ...A, content: SYSTEM }, { ...B, content: SYSTEM }];
  for (const hasWaited of [true, false]) {
    const machine = createMachine();
    await machine.report(first, second);
    machine.join();
    if (hasWaited) strictEqual(await machine.report(first, second), "/dev/sda");
    await machine.report();
    await machine.report(second);
    await rejects(machine.check("/dev/sda", second), /is missing/);
    await machine.report(first);
    await rejects(machine.check("/dev/sda", first), /rollout approve/);
    await machine.report(A);
    strictEqual(await machine.hold(), undefined);
  }
});
