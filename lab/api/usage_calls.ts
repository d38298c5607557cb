// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the CPU, memory, disk and network usage of an emulated machine, and its pods. The load
 * varies around a fixed mean, and counters start at zero with each boot.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { ContainerDriver } from "../../proto/gen/talos/common_pb.ts";
import type { ContainersRequest, MachineService } from "../../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../../lib/rpc/grpc/service.ts";
import { type Boot, clusterIdOf, isControlPlane } from "../boot/boot.ts";

const SHARE_OF_A_SERVICE = 0.03;

/** The periods of the load's variation, in seconds. Each adds or removes a fifth of the mean. */
const PERIODS = [47, 310, 1_900];

/** Handlers for the resource usage calls. */
export function usageHandlers(boot: Boot): Partial<Handlers<typeof MachineService>> {
  const { hardware, disk } = boot.core;
  const used = (): number => boot.services.size * SHARE_OF_A_SERVICE;
  const left = (total: number): bigint => BigInt(Math.floor(total * (1 - used())));
  const systemDisks = () =>
    hardware.disks.filter(({ name }) => disk.installation?.disk === `/dev/${name}`);
  /** A counter that grows by `mean` per second on average. */
  const counted = (mean: number): bigint => BigInt(Math.floor(workOf(boot, mean)));
  return {
    loadAvg: () => {
      const load = hardware.cores * used();
      return { messages: [{ load1: load, load5: load, load15: load }] };
    },
    systemStat: () => ({ messages: [systemStatOf(boot)] }),
    memory: () => {
      const kib = hardware.memoryMib * 1024;
      return {
        messages: [{
          meminfo: { memtotal: BigInt(kib), memfree: left(kib), memavailable: left(kib) },
        }],
      };
    },
    mounts: () => ({
      messages: [{
        stats: systemDisks().map(({ name, sizeBytes }) => ({
          filesystem: `/dev/${name}6`,
          mountedOn: "/var",
          size: BigInt(sizeBytes),
          available: BigInt(Math.floor(sizeBytes * (100 - boot.core.quirks.varPercent) / 100)),
        })),
      }],
    }),
    // Like Linux, both calls count the same bytes on several devices, and so do their totals.
    diskStats: () => {
      const sectors = { readSectors: counted(90), writeSectors: counted(700) };
      const devices = systemDisks().flatMap(({ name }) => [name, `${name}6`]);
      return { messages: [withTotal(devices, sectors)] };
    },
    networkDeviceStats: () => {
      const bytes = { rxBytes: counted(210_000), txBytes: counted(130_000) };
      return { messages: [withTotal(["lo", "eth0", "cni0", "veth1c9e5a7f"], bytes)] };
    },
    containers: (request) => ({ messages: [{ containers: containersOf(boot, request) }] }),
  };
}

function withTotal<C extends Record<string, bigint>>(names: readonly string[], counters: C) {
  const sums = Object.entries(counters).map(([key, value]) => [key, value * BigInt(names.length)]);
  return {
    devices: names.map((name) => ({ name, ...counters })),
    total: Object.fromEntries(sums) as C,
  };
}

function uptimeOf({ core, startedMs }: Boot): number {
  return Math.max(0, core.clock.nowMs() - startedMs) / 1000;
}

/** The integral of a varying rate since the boot. Each machine and mean has its own phase. */
function workOf(boot: Boot, mean: number): number {
  const seconds = uptimeOf(boot);
  const phase = parseInt(boot.core.hardware.uuid.slice(0, 4), 16) + mean;
  const variation = PERIODS.map((period) => period / 2 / Math.PI).reduce(
    (sum, scale) => sum + scale * (Math.sin(seconds / scale + phase) - Math.sin(phase)),
    0,
  );
  return mean * (seconds + variation / 5);
}

/** Times are in seconds, as Talos reports them. */
function systemStatOf(boot: Boot) {
  const { cores } = boot.core.hardware;
  const busy = workOf(boot, isControlPlane(boot) ? 0.3 : 0.2);
  const timesOf = (count: number) => ({
    user: count * busy * 0.75,
    system: count * busy * 0.25,
    idle: count * (uptimeOf(boot) - busy),
  });
  return {
    bootTime: BigInt(Math.floor(boot.startedMs / 1000)),
    cpuTotal: timesOf(cores),
    cpu: Array.from({ length: cores }, () => timesOf(1)),
  };
}

/** With the CRI driver, Talos lists the sandbox of each running pod before its containers. */
function containersOf(boot: Boot, { namespace, driver }: ContainersRequest) {
  if (namespace === "") throw new CodedError("invalidArgument", "namespace can't be empty");
  if (driver !== ContainerDriver.CRI) {
    const ids = [...boot.services.keys()].filter((id) =>
      (namespace === "system" ? /^(apid|trustd|etcd|ext-.*)$/ : /^kubelet$/).test(id)
    );
    return ids.map((id) => ({ namespace, id, podId: id, name: id, status: "RUNNING" }));
  }
  if (namespace !== "k8s.io") {
    throw new CodedError("unknown", "CRI inspector is supported only for K8s namespace");
  }
  const [cluster, node] = [clusterIdOf(boot), boot.kubernetes.kubeletSpec?.nodeName];
  const pods = cluster === undefined || node === undefined
    ? []
    : boot.core.world.cluster(cluster).pods.list(node);
  return pods.flatMap(({ uid, ...pod }) => {
    const podId = `${pod.namespace}/${pod.name}`;
    const common = { namespace, podId, uid };
    return [
      { ...common, id: podId, name: podId, status: "SANDBOX_READY" },
      { ...common, id: `${podId}:main`, name: "main", status: "CONTAINER_RUNNING" },
    ];
  });
}
