// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machine API proper: configuration, power, META, services, files.
 *
 * @module
 */

import { CodedError } from "../base/errors.ts";
import { MachineService, type ResetRequest } from "../proto/gen/talos/machine_pb.ts";
import { Disk_DiskType, StorageService } from "../proto/gen/talos/storage_pb.ts";
import { type Handlers, implementService, type Service } from "../rpc/grpc/service.ts";
import { applyTo } from "./activate.ts";
import { applyConfiguration } from "./apply.ts";
import type { Boot } from "./boot.ts";
import { switchEntries, upgradeAndReboot } from "./boot_entries.ts";
import { snapshotHandlers } from "./snapshot_calls.ts";
import { etcdHandlers } from "./etcd_calls.ts";
import { pullInstaller, readInstallerImage } from "./installer_image.ts";
import { faultOfImage } from "./kubernetes/components.ts";
import { logHandlers } from "./log_calls.ts";
import { checkReady, requestReboot, requestReset, requestShutdown } from "./power.ts";
import { setMeta } from "./status.ts";
import { serviceHandlers } from "./service_calls.ts";
import { countCall } from "./machine_core.ts";
import { usageHandlers } from "./usage_calls.ts";

/** The one path that can be listed. */
const ETCD_DATA = "/var/lib/etcd/member";

type MachineHandlers = Partial<Handlers<typeof MachineService>>;

/** Serves `machine.MachineService`. */
export function machineService(boot: Boot): Service {
  return implementService(MachineService, {
    ...powerHandlers(boot),
    ...systemHandlers(boot),
    ...metaHandlers(boot),
    ...etcdHandlers(boot),
    ...snapshotHandlers(boot),
    ...logHandlers(boot),
    ...serviceHandlers(boot),
    ...imageHandlers(boot),
    ...usageHandlers(boot),
  });
}

/** Serves `storage.StorageService`. */
export function storageService(boot: Boot): Service {
  return implementService(StorageService, {
    blockDeviceWipe: ({ devices }) => {
      const { hardware, disk: { installation } } = boot.core;
      for (const { device } of devices) {
        const disk = hardware.disks.find(({ name }) => name === device);
        if (disk === undefined) {
          throw new CodedError("notFound", `blockdevice "${device}" not found`);
        }
        if (disk.readonly || installation?.disk === `/dev/${device}`) {
          throw new CodedError(
            "failedPrecondition",
            `blockdevice "${device}" is read-only or in use`,
          );
        }
      }
      // These disks hold nothing, so the count is all that shows of a wipe.
      for (const { device } of devices) countCall(boot.core, `BlockDeviceWipe ${device}`);
      return { messages: [{}] };
    },
    disks: () => ({
      messages: [{
        disks: boot.core.hardware.disks.map((disk) => ({
          size: BigInt(disk.sizeBytes),
          deviceName: `/dev/${disk.name}`,
          type: Disk_DiskType.SSD,
          systemDisk: boot.core.disk.installation?.disk === `/dev/${disk.name}`,
          readonly: disk.readonly ?? false,
          busPath: "/pci0000:00/0000:00:05.0/virtio2/",
          subsystem: "/sys/class/block",
        })),
      }],
    }),
  });
}

function powerHandlers(boot: Boot): MachineHandlers {
  const actorId = crypto.randomUUID();
  return {
    applyConfiguration: async (request) => ({
      messages: [
        await applyConfiguration(boot, request, {
          activate: (config) => applyTo(boot, config),
          reboot: () => laterReboot(boot),
        }),
      ],
    }),
    reboot: () => {
      requestReboot(boot, actorId);
      return { messages: [{ actorId }] };
    },
    shutdown: () => {
      requestShutdown(boot, actorId);
      return { messages: [{ actorId }] };
    },
    reset: (request: ResetRequest) => {
      requestReset(boot, request);
      return { messages: [{ actorId }] };
    },
    rollback: () => {
      checkReady(boot);
      switchEntries(boot);
      requestReboot(boot, actorId);
      return { messages: [{}] };
    },
    upgrade: async (request) => {
      const { preserve, stage, force } = request;
      if (boot.stage === "maintenance" && (preserve || stage || force)) {
        throw new CodedError("unimplemented", "upgrade options are not supported in maintenance");
      }
      await upgradeAndReboot(boot, request);
      return { messages: [{ ack: "Upgrade request received", actorId }] };
    },
  };
}

/** Reboots once the reply of the call that asked for it is on its way and nothing else is running. */
function laterReboot(boot: Boot): void {
  void boot.core.clock.sleep(0, boot.signal).then(() => {
    if (!boot.signal.aborted && boot.busyWith === undefined) requestReboot(boot);
  });
}

function systemHandlers(boot: Boot): MachineHandlers {
  return {
    version: () => ({
      messages: [{
        version: {
          tag: boot.version,
          sha: "00000000",
          built: "2026-01-01T00:00:00Z",
          goVersion: "go1.25.0",
          os: "linux",
          arch: "amd64",
        },
        platform: { name: "metal", mode: "metal" },
        features: { rbac: true },
      }],
    }),
    hostname: () => ({ messages: [{ hostname: boot.hostname }] }),
    list: async function* ({ root }) {
      const name = root.replace(/\/+$/, "");
      if (name !== ETCD_DATA || boot.core.disk.etcdMemberId === undefined) {
        throw new CodedError("unknown", `lstat ${root}: no such file or directory`);
      }
      yield await Promise.resolve({ name, relativeName: ".", isDir: true });
    },
    read: async function* ({ path }) {
      if (path !== "/proc/sys/kernel/random/boot_id") {
        throw new CodedError("notFound", `open ${path}: no such file or directory`);
      }
      yield await Promise.resolve({ bytes: new TextEncoder().encode(`${boot.id}\n`) });
    },
  };
}

function metaHandlers(boot: Boot): MachineHandlers {
  const checkKey = (key: number): void => {
    if (key > 255) throw new CodedError("invalidArgument", "key must be a uint8");
  };
  return {
    metaWrite: ({ key, value }) => {
      checkKey(key);
      setMeta(boot, key, new TextDecoder().decode(value));
      return { messages: [{}] };
    },
    metaDelete: ({ key }) => {
      checkKey(key);
      if (!setMeta(boot, key, undefined)) throw new CodedError("notFound", "key not found");
      return { messages: [{}] };
    },
  };
}

function imageHandlers(boot: Boot): MachineHandlers {
  return {
    imageList: async function* () {
      for (const name of boot.images) yield await Promise.resolve({ name, size: 1_000_000n });
    },
    imagePull: async ({ reference }) => {
      if (!/^[^\s]+:[^\s:/]+$/.test(reference)) {
        throw new CodedError("invalidArgument", `invalid image reference "${reference}"`);
      }
      if (readInstallerImage(reference) !== undefined) await pullInstaller(boot, reference);
      if (faultOfImage(boot, reference) === "missing") {
        throw new CodedError("notFound", `failed to resolve reference "${reference}": not found`);
      }
      boot.images.add(reference);
      return { messages: [{}] };
    },
  };
}
