// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the usage counters of a machine. Each function makes one call. @module */

import { CodedError } from "../lib/base/errors.ts";
import { ContainerDriver } from "../proto/gen/talos/common_pb.ts";
import type { TalosSession } from "./session.ts";

/** The calls that report usage. */
export type UsageClient = Pick<
  TalosSession["machine"],
  | "systemStat"
  | "memory"
  | "containers"
  | "networkDeviceStats"
  | "diskStats"
  | "mounts"
  | "etcdStatus"
>;

type CallOptions = Parameters<UsageClient["memory"]>[1];

/** The processor time since the boot, in seconds. */
export interface CpuTimes {
  readonly bootTimeMs: number;
  readonly processors: number;
  readonly busy: number;
  readonly total: number;
}

/** The bytes that a device has transferred since the boot. Input is received, or read. */
export interface Transferred {
  readonly input: number;
  readonly output: number;
  readonly errors: number;
}

/** Limits what a machine can make the server keep: devices of a kind, and the length of a name. */
const MAX_DEVICES = 64;
const MAX_NAME = 128;

/** `/proc/diskstats` counts in this unit, whatever the disk's sector size. */
const SECTOR_BYTES = 512;

/** The interfaces that CNI plugins create for each pod. */
const OF_A_POD = /^(veth|lxc|cali)/;

function only<M>({ messages: [message] }: { messages: M[] }): M {
  if (message !== undefined) return message;
  throw new CodedError("unavailable", "The machine sent an empty reply to a usage request");
}

/** Reads the processor times. Guest time is part of user time, and waiting for I/O is idle time. */
export async function readCpu(client: UsageClient, options: CallOptions): Promise<CpuTimes> {
  const { bootTime, cpu, cpuTotal } = only(await client.systemStat({}, options));
  const { user = 0, nice = 0, system = 0, irq = 0, softIrq = 0, steal = 0 } = cpuTotal ?? {};
  const busy = user + nice + system + irq + softIrq + steal;
  return {
    bootTimeMs: Number(bootTime) * 1000,
    // The list has an empty entry for each offline processor.
    processors: cpu.filter(({ idle, user, system }) => idle + user + system > 0).length,
    busy,
    total: busy + (cpuTotal?.idle ?? 0) + (cpuTotal?.iowait ?? 0),
  };
}

/** Reads the used and the total memory, in bytes. */
export async function readMemory(
  client: UsageClient,
  options: CallOptions,
): Promise<{ readonly used: number; readonly total: number }> {
  const { memtotal = 0n, memavailable = 0n } = only(await client.memory({}, options)).meminfo ?? {};
  const total = Number(memtotal) * 1024;
  return { used: Math.max(0, total - Number(memavailable) * 1024), total };
}

/** Counts the running pods. */
export async function countPods(client: UsageClient, options: CallOptions): Promise<number> {
  const request = { namespace: "k8s.io", driver: ContainerDriver.CRI };
  const { containers } = only(await client.containers(request, options));
  return containers.filter(({ status }) => status === "SANDBOX_READY").length;
}

/** Reads the counters of the host's network interfaces, those that are named `first` before others. */
export async function readInterfaces(
  client: UsageClient,
  first: readonly string[],
  options: CallOptions,
): Promise<Map<string, Transferred>> {
  const { devices } = only(await client.networkDeviceStats({}, options));
  const kept = devices.filter(({ name }) => !OF_A_POD.test(name) && name.length <= MAX_NAME)
    .sort((a, b) => Number(first.includes(b.name)) - Number(first.includes(a.name)));
  return new Map(
    kept.slice(0, MAX_DEVICES).map(({ name, rxBytes, txBytes, rxErrors, txErrors }) => [
      name,
      { input: Number(rxBytes), output: Number(txBytes), errors: Number(rxErrors + txErrors) },
    ]),
  );
}

/** Reads the counters of the disks with these paths, such as `/dev/sda`. */
export async function readDiskIo(
  client: UsageClient,
  paths: readonly string[],
  options: CallOptions,
): Promise<Map<string, Transferred>> {
  const { devices } = only(await client.diskStats({}, options));
  return new Map(
    devices.filter(({ name }) => paths.includes(`/dev/${name}`)).slice(0, MAX_DEVICES).map((
      { name, readSectors, writeSectors },
    ) => [name, {
      input: Number(readSectors) * SECTOR_BYTES,
      output: Number(writeSectors) * SECTOR_BYTES,
      errors: 0,
    }]),
  );
}

/** Reads the filesystems on disks, each with its first mount point outside of pods. */
export async function readFilesystems(client: UsageClient, options: CallOptions) {
  const { stats } = only(await client.mounts({}, options));
  const onDisks = stats.filter(({ filesystem, mountedOn }) =>
    /^\/dev\/(?!loop)/.test(filesystem) && !mountedOn.startsWith("/var/lib/kubelet/")
  );
  return Map.groupBy(onDisks, ({ filesystem }) => filesystem).values()
    .flatMap((mounts) => mounts.slice(0, 1)).take(MAX_DEVICES)
    .map(({ filesystem, mountedOn, size, available }) => ({
      device: filesystem.slice(0, MAX_NAME),
      mountedOn: mountedOn.slice(0, MAX_NAME),
      size: Number(size),
      used: Math.max(0, Number(size - available)),
    })).toArray();
}

/** Reads the leader's member ID, which is 0 without a leader, and the database size in bytes. */
export async function readEtcd(client: UsageClient, options: CallOptions) {
  const status = only(await client.etcdStatus({}, options)).memberStatus;
  return status &&
    { leader: status.leader, size: Number(status.dbSize), sizeInUse: Number(status.dbSizeInUse) };
}
