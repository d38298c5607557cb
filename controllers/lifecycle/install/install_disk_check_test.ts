// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import type { Content } from "../../../lib/cosi/typed.ts";
import {
  type DiskContent,
  DiskContent_Kind as Kind,
  DiskContentSchema,
} from "../../../proto/gen/batuta/disk_pb.ts";
import { DiskSpecSchema } from "../../../proto/gen/talos/resource/block_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_OVERWRITE_OS,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { identifyDisks } from "../../../resources/machine/disks.ts";
import {
  MachineInstallation,
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { RiskAcknowledgement, RiskPolicy } from "../../../resources/risk/risk.ts";
import { machineInstallDiskStatusController } from "../../config/install/machine_install_disk_status.ts";
import { requireSameDisk } from "../../config/install/present_disks.ts";
import { PENDING_DISK_RISKS } from "../../safety/risk/install_disk.ts";
import { createDiskCheck, findDiskHold } from "./install_disk_check.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const TARGET = { machineId: ID, address: "fdae::2", boot: "a" };
const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_INFRA_PROVIDER_ID]: "p" };
const EMPTY = create(DiskContentSchema, { kind: Kind.EMPTY });
const CEPH = create(DiskContentSchema, { kind: Kind.DATA, summary: "Ceph bluestore" });
const SYSTEM = create(DiskContentSchema, { kind: Kind.OPERATING_SYSTEM, summary: "2 partitions" });

interface Disk {
  readonly serial?: string;
  readonly busPath?: string;
  readonly systemDisk?: boolean;
  readonly readonly?: boolean;
  readonly content: DiskContent | undefined;
}

const [A, B] = [{ serial: "A", content: EMPTY }, { serial: "B", content: EMPTY }];

/** Disks of one size, which get their paths in this order. */
function devicesOf(disks: readonly Disk[]) {
  return disks.map((disk, at) => ({
    ...disk,
    devPath: `/dev/sd${"abc"[at]}`,
    size: 9_000_000_000n,
  }));
}

/** One machine, with one resource of each type. */
function createMachine() {
  const stored = new Map<ResourceType, Resource<ResourceType>>();
  const reader = {
    find: (type: ResourceType, id: string) =>
      Promise.resolve(stored.get(type)?.metadata.id === id ? stored.get(type) : undefined),
    list: (type: ResourceType) => Promise.resolve([stored.get(type) ?? []].flat()),
  } as unknown as Reader<ResourceType>;
  const put = <T extends ResourceType>(type: T, spec: Content<T>["spec"], id = ID, more = {}) => {
    const made = fakeResource(type, id, spec);
    const resource = { ...made, metadata: { ...made.metadata, labels: LABELS, ...more } };
    stored.set(type, resource);
    return resource;
  };
  const member = put(ClusterMachine, {});
  const controller = machineInstallDiskStatusController();
  ok(controller.shape === "transform");
  return {
    put,
    join(patches: string[] = []) {
      put(MachineSetNode, {});
      put(ClusterMachineConfigPatch, { patches });
    },
    /** Reports disks, and returns the path of the install disk. */
    async report(...disks: Disk[]): Promise<string | undefined> {
      const status = put(MachineStatus, {
        maintenance: true,
        hardware: { blockdevices: devicesOf(disks) },
      });
      const plan = controller.plan(status, await readInputs(controller.inputs, status, reader));
      ok(plan.kind === "write" && "spec" in plan);
      put(controller.output.type, plan.spec, ID, { labels: plan.labels });
      return (await reader.find(MachineInstallDiskStatus, ID))?.spec.disk;
    },
    hold: () => findDiskHold(member, { stage: Stage.MACHINE_STAGE_MAINTENANCE }, reader),
    pending: () => PENDING_DISK_RISKS.read({ metadata: { id: "c", labels: {} } }, reader),
    check(path: string, ...disks: Disk[]): Promise<void> {
      const readDisks = () =>
        Promise.resolve(
          devicesOf(disks).map(({ content, systemDisk = false, ...spec }) => (
            { name: "", spec: create(DiskSpecSchema, spec), isSystemDisk: systemDisk, content }
          )),
        );
      return createDiskCheck({ readDisks }, member, reader)(
        TARGET,
        path,
        new AbortController().signal,
      );
    },
  };
}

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

Deno.test("the last check refuses a disk that is no longer known to be empty", async () => {
  const machine = createMachine();
  machine.join();
  await machine.report(A);
  await rejects(machine.check("/dev/sda", { ...A, content: CEPH }), /now has Ceph/);
  await rejects(machine.check("/dev/sda", { ...A, content: undefined }), /cannot be read/);
  await rejects(machine.check("/dev/sda", { ...A, readonly: true }), /read-only/);
  await rejects(machine.check("/dev/sda", { ...A, content: SYSTEM }), /risk acknowledge/);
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
  await rejects(machine.check("/dev/sdb", B, { ...A, content: SYSTEM }), /risk acknowledge/);
});

Deno.test("the server's settings and a consent decide which named disks wait", async () => {
  const [current, strict] = [{ confirmDiskOverwrite: true }, { requireAcknowledgement: true }];
  // The only disk with a system, unknown content and Ceph; then the same beside another disk.
  const cases = [
    [{}, undefined, "go go wait go wait wait"],
    [strict, undefined, "go go wait wait wait wait"],
    [current, undefined, "wait wait wait wait wait wait"],
    [current, MachineClass, "go wait wait wait wait wait"],
    [current, InfraProvider, "go wait wait wait wait wait"],
  ] as const;
  for (const [policy, consenting, expected] of cases) {
    const seen = [];
    for (const others of [[], [B]]) {
      for (const content of [SYSTEM, undefined, CEPH]) {
        const machine = createMachine();
        machine.put(RiskPolicy, policy);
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
  await rejects(machine.check("/dev/sda", data), /no disk is empty/);
});

Deno.test("one of two disks with data is not overwritten because the other goes missing", async () => {
  const [first, second] = [{ ...A, content: SYSTEM }, { ...B, content: SYSTEM }];
  for (const hasWaited of [true, false]) {
    const machine = createMachine();
    await machine.report(first, second);
    machine.join();
    if (hasWaited) strictEqual(await machine.report(first, second), "");
    await machine.report();
    await machine.report(second);
    await rejects(machine.check("/dev/sda", second), /risk acknowledge/);
    await machine.report(B);
    strictEqual(await machine.hold(), undefined);
  }
});
