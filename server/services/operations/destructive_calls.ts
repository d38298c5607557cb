// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The calls with which a user's request reboots or wipes a machine at once. Operations have no
 * other access to machines that could, and each call needs the result of the guards.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import {
  MachineService,
  RebootRequest_Mode,
  RebootRequestSchema,
  ResetRequest_WipeMode,
  ShutdownRequestSchema,
} from "../../../proto/gen/talos/machine_pb.ts";
import {
  BlockDeviceWipeDescriptor_Method as Method,
  type Disk,
  StorageService,
} from "../../../proto/gen/talos/storage_pb.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import type { Cleared } from "../../../talos/target.ts";
import type { MachineConnections } from "../../proxy/talos/connections.ts";
import type { TalosProxy } from "../../proxy/talos/proxy.ts";

/** A machine whose guards have passed just now. */
export type ClearedMachine = Cleared<{ readonly id: string }>;

/** How the server reaches machines for a caller. */
export interface MachineAccess {
  readonly proxy: Pick<TalosProxy, "tell">;
  readonly connections: Pick<MachineConnections, "use">;
}

/** The calls of one request. */
export interface DestructiveCalls {
  reboot(machine: ClearedMachine, isPowerCycle: boolean): Promise<void>;
  /** With `force`, Talos does not drain the node. */
  shutDown(machine: ClearedMachine, force: boolean): Promise<void>;
  /** The disks of a machine in maintenance mode. */
  listDisks(id: string): Promise<readonly Disk[]>;
  /** Wiping the system disk reboots the machine. */
  wipeDisk(machine: ClearedMachine, disk: Disk, withZeroes: boolean): Promise<void>;
}

const WIPE_MS = 120_000;
/** A large hard disk is overwritten in about a day. */
const ZEROES_MS = 72 * 3_600_000;

/** The name of a disk without `/dev/`. */
export function deviceOf({ deviceName }: Disk): string {
  return deviceName.replace(/^\/dev\//, "");
}

/** Creates the calls. They end when the caller's request does. */
export function createDestructiveCalls(
  { proxy, connections }: MachineAccess,
  call: CallContext,
): DestructiveCalls {
  const options = { signal: call.signal, timeoutMs: WIPE_MS };
  const connect = (id: string, work: (channel: Channel) => Promise<unknown>) =>
    connections.use({ machineId: id, name: id, cluster: undefined }, async (channel) => {
      await work(channel);
    });
  return {
    reboot: ({ id }, isPowerCycle) => {
      const mode = RebootRequest_Mode[isPowerCycle ? "POWERCYCLE" : "DEFAULT"];
      const request = toBinary(RebootRequestSchema, create(RebootRequestSchema, { mode }));
      return proxy.tell(call, id, "/machine.MachineService/Reboot", request);
    },
    shutDown: ({ id }, force) => {
      const request = toBinary(ShutdownRequestSchema, create(ShutdownRequestSchema, { force }));
      return proxy.tell(call, id, "/machine.MachineService/Shutdown", request);
    },
    listDisks: async (id) => {
      let disks: readonly Disk[] = [];
      await connect(id, async (channel) => {
        const { messages } = await createClient(StorageService, channel).disks({}, options);
        disks = messages[0]?.disks ?? [];
      });
      return disks;
    },
    wipeDisk: ({ id }, disk, withZeroes) =>
      connect(id, (channel) =>
        disk.systemDisk
          ? createClient(MachineService, channel)
            .reset({ reboot: true, mode: ResetRequest_WipeMode.SYSTEM_DISK }, options)
          : createClient(StorageService, channel).blockDeviceWipe({
            devices: [{ device: deviceOf(disk), method: withZeroes ? Method.ZEROES : Method.FAST }],
          }, withZeroes ? { ...options, timeoutMs: ZEROES_MS } : options)),
  };
}
