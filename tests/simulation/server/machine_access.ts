// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos calls that a user's request makes at once: reboots, shutdowns and disk wipes. @module */

import { fromBinary } from "@bufbuild/protobuf";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { encodeMessage, implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { StorageService } from "../../../proto/gen/talos/storage_pb.ts";
import type { MachineAccess } from "../../../server/services/operations/destructive_calls.ts";
import type { Machine } from "../world/machine.ts";
import { machineCalls, type Network, unexpected } from "./network.ts";

/** Connects one process. */
export function machineAccess(network: Network): MachineAccess {
  const { world, oracle } = network;
  const { read, write } = machineCalls(network);
  const targetOf = (machineId: string) => ({ machineId, boot: world.machine(machineId).boot });
  const wipe = (machine: Machine, request: Uint8Array): Uint8Array => {
    const { devices } = fromBinary(StorageService.method.blockDeviceWipe.input, request);
    for (const disk of machine.disks.all) {
      if (!devices.some(({ device }) => `/dev/${device}` === machine.disks.pathOf(disk))) continue;
      oracle.judgeFreeDiskWipe(machine, disk);
      disk.content = "nothing";
    }
    return new Uint8Array();
  };
  const channelTo = (id: string): Pick<Channel, "rawCall"> => ({
    rawCall(path, request) {
      if (path.endsWith("/Disks")) return read(targetOf(id), listDisks);
      if (!path.endsWith("/BlockDeviceWipe")) return unexpected();
      return write(targetOf(id), (machine) => wipe(machine, request));
    },
  });
  return {
    connections: { use: ({ machineId }, work) => work(channelTo(machineId) as Channel) },
    proxy: {
      tell: (_call, id, path) =>
        write(targetOf(id), (machine, sentMs) => {
          const isReboot = path.endsWith("/Reboot");
          oracle.judgeImmediate(isReboot ? "reboot" : "shut down", machine, sentMs);
          if (isReboot) machine.reboot();
          else machine.shutDown();
        }),
    },
  };
}

function listDisks(machine: Machine): Uint8Array {
  const disks = machine.disks.read().map(({ spec: { devPath, serial, size }, isSystemDisk }) => ({
    deviceName: devPath,
    serial,
    size,
    systemDisk: isSystemDisk,
  }));
  return encodeMessage(StorageService.method.disks.output, { messages: [{ disks }] });
}

/** The one call that the CLI makes through the Talos proxy: it reads the boot ID of a machine. */
export function bootIdService(network: Network): Service {
  return implementService(MachineService, {
    async *read({ path }, { metadata }) {
      if (!path.endsWith("/boot_id")) await unexpected();
      const { id: machineId, boot } = network.world.machine(String(metadata.get("nodes")));
      yield await machineCalls(network).read(
        { machineId, boot },
        ({ boots }) => ({ bytes: new TextEncoder().encode(String(boots)) }),
      );
    },
  });
}
