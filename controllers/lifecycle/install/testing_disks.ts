// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine whose disks a test reports, with the real choice and checks. @module */

import { ok } from "node:assert/strict";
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
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { machineInstallDiskStatusController } from "../../config/install/machine_install_disk_status.ts";
import { PENDING_DISK_RISKS } from "../../safety/risk/install_disk.ts";
import { createDiskCheck, findDiskHold } from "./install_disk_check.ts";

export const ID = "1d4f0c6e-0000-4000-8000-000000000001";
export const TARGET = { machineId: ID, address: "fdae::2", boot: "a" };
const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_INFRA_PROVIDER_ID]: "p" };
export const EMPTY = create(DiskContentSchema, { kind: Kind.EMPTY });
export const CEPH = create(DiskContentSchema, { kind: Kind.DATA, summary: "Ceph bluestore" });
export const SYSTEM = create(DiskContentSchema, {
  kind: Kind.OPERATING_SYSTEM,
  summary: "2 partitions",
});

export interface Disk {
  readonly serial?: string;
  readonly busPath?: string;
  readonly systemDisk?: boolean;
  readonly devPath?: string;
  readonly secondaryDisks?: string[];
  readonly size?: bigint;
  readonly transport?: string;
  readonly readonly?: boolean;
  readonly content: DiskContent | undefined;
}

export const [A, B] = [{ serial: "A", content: EMPTY }, { serial: "B", content: EMPTY }];

/** Disks that get their paths in this order. */
export function devicesOf(disks: readonly Disk[]) {
  return disks.map((disk, at) => ({
    devPath: `/dev/sd${"abcd"[at]}`,
    size: 9_000_000_000n,
    transport: "sata",
    ...disk,
  }));
}

/** One machine, with one resource of each type. */
export function createMachine(talosVersion = "v1.14.0") {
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
    member,
    reader,
    status: () => reader.find(MachineInstallDiskStatus, ID),
    join(patches: string[] = []) {
      put(MachineSetNode, {});
      put(ClusterMachineConfigPatch, { patches });
    },
    /** Reports disks, and returns the path of the install disk. */
    async report(...disks: Disk[]): Promise<string | undefined> {
      const status = put(MachineStatus, {
        talosVersion,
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
    check(path: string, ...disks: Disk[]): Promise<readonly string[]> {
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
