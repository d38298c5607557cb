// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the CEL variables (disks, volumes, links, memory) available in each configuration field.
 *
 * @module
 */

import { matchesWildcard } from "../../../lib/lang/glob.ts";
import {
  type CelEnvironment,
  type CelFunction,
  defineCelEnvironment,
} from "../../../lib/lang/cel/environment.ts";
import { type CelType, scalar, type ScalarKind } from "../../../lib/lang/cel/cel_type.ts";

const TEXTS: CelType = { kind: "list", of: scalar("string") };

/** Reads `type: name name …` into names with their types. */
function typed(groups: Readonly<Record<string, string>>): [string, CelType][] {
  return Object.entries(groups).flatMap(([type, names]) =>
    names.split(" ").map((name): [string, CelType] => [
      name,
      type === "texts" ? TEXTS : scalar(type as ScalarKind),
    ])
  );
}

function object(groups: Readonly<Record<string, string>>): CelType {
  return { kind: "object", fields: new Map(typed(groups)) };
}

/** Units of sizes. */
const UNITS: Readonly<Record<string, bigint>> = Object.fromEntries([
  ...["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"].map((name, at) => [name, 1024n ** BigInt(at + 1)]),
  ...["kB", "MB", "GB", "TB", "PB", "EB"].map((name, at) => [name, 1000n ** BigInt(at + 1)]),
]);

const DISK = object({
  uint: "size io_size sector_size",
  bool: "readonly rotational cdrom",
  string: "model serial modalias wwid bus_path sub_system transport dev_path pretty_size uuid",
  texts: "secondary_disks symlinks",
});

const VOLUME = object({
  uint: "size sector_size io_size block_size filesystem_block_size probed_size partition_index " +
    "offset",
  string: "name uuid label partition_uuid partition_type partition_label type device_path parent " +
    "dev_path parent_dev_path pretty_size",
});

const LINK = object({
  uint: "index link_index flags mtu master_index",
  int: "type operational_state speed_megabits port duplex",
  bytes: "hardware_addr broadcast_addr permanent_addr",
  string: "queue_disc kind slave_kind bus_path pciid driver driver_version firmware_version " +
    "product_id vendor_id product vendor alias",
  bool: "link_state",
  texts: "alt_names",
  dyn: "vlan bridge_master bond_master wireguard vrf_master",
});

const CLASSES = typed({ int: "Besteffort Burstable Guaranteed Podruntime System" });

/** Memory pressure variables, for the machine and per QoS class. `d_` prefixes a delta. */
const PRESSURE = ["some", "full"].flatMap((share) =>
  ["avg10", "avg60", "avg300", "total"].map((span) => `memory_${share}_${span}`)
);
const USAGE = ["memory_current", "memory_peak", "memory_max"];
const BY_CLASS: CelType = { kind: "map", key: scalar("int"), of: scalar("double") };

const FUNCTIONS: readonly CelFunction[] = [
  {
    signature: "glob(string,string) -> bool",
    run: (pattern, text) => matchesWildcard(String(pattern), String(text)),
  },
  { signature: "mac(bytes) -> string" },
  { signature: "multiply_qos_vectors(map,map) -> double" },
];

function place(
  result: CelEnvironment["result"],
  constants: CelEnvironment["constants"],
  ...names: readonly (readonly [string, CelType])[]
): CelEnvironment {
  return defineCelEnvironment({ result, names, constants, functions: FUNCTIONS });
}

const OPTIONAL_SIZE: CelType = { kind: "optional", of: scalar("uint") };

/** The CEL environment of each kind of configuration field. */
export const CEL_ENVIRONMENTS = {
  disk: place("bool", UNITS, ["disk", DISK], ["system_disk", scalar("bool")]),
  volume: place("bool", UNITS, ["volume", VOLUME], ["disk", DISK]),
  // Members of RAID arrays and LVM volume groups.
  member: place(
    "bool",
    UNITS,
    ["volume", VOLUME],
    ["disk", DISK],
    ["volume_id", scalar("string")],
    ["system_disk", scalar("bool")],
  ),
  link: place("bool", {}, ["link", LINK]),
  oomTrigger: place(
    "bool",
    UNITS,
    ...PRESSURE.flatMap((name): [string, CelType][] => [
      [name, scalar("double")],
      [`d_${name}`, scalar("double")],
    ]),
    ...[...PRESSURE, ...USAGE].flatMap((name): [string, CelType][] => [
      [`qos_${name}`, BY_CLASS],
      [`d_qos_${name}`, BY_CLASS],
    ]),
    ["time_since_trigger", scalar("duration")],
    ...CLASSES,
  ),
  oomRanking: place(
    "double",
    UNITS,
    ...USAGE.map((name): [string, CelType] => [name, OPTIONAL_SIZE]),
    ["path", scalar("string")],
    ["class", scalar("int")],
    ...CLASSES,
  ),
} as const satisfies Readonly<Record<string, CelEnvironment>>;
