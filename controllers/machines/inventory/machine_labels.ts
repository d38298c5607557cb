// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the system labels of a machine, such as its architecture, cores and cluster. Machine
 * classes select by them.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_ARCH,
  LABEL_AVAILABLE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_CORES,
  LABEL_CPU,
  LABEL_DISCONNECTED,
  LABEL_INSTALLED,
  LABEL_INSTANCE,
  LABEL_INVALID_STATE,
  LABEL_MACHINE_ADDRESS,
  LABEL_MACHINE_SET,
  LABEL_MEM,
  LABEL_NET,
  LABEL_PLATFORM,
  LABEL_READY_TO_USE,
  LABEL_REGION,
  LABEL_REPORTING_EVENTS,
  LABEL_STORAGE,
  LABEL_TALOS_VERSION,
  LABEL_WORKER_ROLE,
  LABEL_ZONE,
} from "../../../resources/labels.ts";
import {
  isPhysicalDisk,
  type Machine,
  type MachineStatusSnapshot,
} from "../../../resources/machine/machine.ts";
import type { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { MachineInventory } from "./inventory.ts";

/** The inputs of the labels, in addition to the machine and its inventory. */
export interface LabelFacts {
  readonly snapshot: Resource<typeof MachineStatusSnapshot> | undefined;
  readonly clusterMachine: Resource<typeof ClusterMachine> | undefined;
  readonly session: Resource<typeof TalosSessionStatus> | undefined;
}

const GIB = 1024 ** 3;

/** CPU vendors, matched against the manufacturer string of a processor. */
const MAKERS: readonly (readonly [pattern: RegExp, name: string])[] = [
  [/intel/i, "intel"],
  [/amd|advanced micro devices/i, "amd"],
];

/** Derives the labels of a machine. Labels with unknown values are omitted. */
export function labelsOf(
  machine: Resource<typeof Machine>,
  inventory: MachineInventory,
  arch: string,
  { snapshot, clusterMachine, session }: LabelFacts,
): Record<string, string> {
  const { platformMetadata: platform, hardware, talosVersion } = inventory;
  const disks = hardware.blockdevices;
  const { connected, managementAddress } = machine.spec;
  const isRefusing = session?.spec.credentialsRefused === true;
  const isFree = clusterMachine === undefined;
  const isReady = isFree && connected && !isRefusing && disks.length > 0 && talosVersion !== "";
  const marks = {
    [connected ? LABEL_CONNECTED : LABEL_DISCONNECTED]: true,
    [LABEL_REPORTING_EVENTS]: snapshot !== undefined,
    [LABEL_INVALID_STATE]: isRefusing,
    [LABEL_INSTALLED]: disks.some(({ systemDisk }) => systemDisk),
    [LABEL_AVAILABLE]: isFree,
    [LABEL_READY_TO_USE]: isReady,
  };
  const values = {
    [LABEL_MACHINE_ADDRESS]: managementAddress,
    [LABEL_TALOS_VERSION]: talosVersion,
    [LABEL_ARCH]: arch,
    [LABEL_CPU]: makerOf(hardware.processors[0]?.manufacturer ?? ""),
    [LABEL_CORES]: amount(sum(hardware.processors.map(({ coreCount }) => coreCount)), ""),
    [LABEL_MEM]: amount(sum(hardware.memoryModules.map(({ sizeMb }) => sizeMb)) / 1024, "GiB"),
    [LABEL_STORAGE]: amount(
      sum(disks.filter(isPhysicalDisk).map(({ size }) => Number(size))) / GIB,
      "GiB",
    ),
    [LABEL_NET]: speedOf(inventory),
    [LABEL_PLATFORM]: platform?.platform ?? "",
    [LABEL_INSTANCE]: platform?.instanceType ?? "",
    [LABEL_REGION]: platform?.region ?? "",
    [LABEL_ZONE]: platform?.zone ?? "",
  };
  return {
    ...Object.fromEntries(Object.entries(marks).filter(([, is]) => is).map(([name]) => [name, ""])),
    ...Object.fromEntries(Object.entries(values).filter(([, value]) => value !== "")),
    ...(clusterMachine === undefined ? {} : clusterLabels(clusterMachine)),
  };
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

/** Formats a rounded number with its unit. Returns an empty string for zero. */
function amount(number: number, unit: string): string {
  return number === 0 ? "" : `${Math.round(number)}${unit}`;
}

function makerOf(manufacturer: string): string {
  const known = MAKERS.find(([pattern]) => pattern.test(manufacturer))?.[1];
  return known ?? (/[a-z0-9]+/i.exec(manufacturer)?.[0] ?? "").toLowerCase();
}

function speedOf({ network }: MachineInventory): string {
  const speeds = network.networkLinks.filter(({ linkUp }) => linkUp)
    .map(({ speedMbps }) => speedMbps);
  const fastest = Math.max(0, ...speeds);
  return fastest >= 1_000 ? amount(fastest / 1_000, "Gbps") : amount(fastest, "Mbps");
}

function clusterLabels(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
): Record<string, string> {
  const kept = [LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_CONTROL_PLANE_ROLE, LABEL_WORKER_ROLE];
  return Object.fromEntries(kept.flatMap((name) => {
    const value = labels[name];
    return value === undefined ? [] : [[name, value]];
  }));
}
