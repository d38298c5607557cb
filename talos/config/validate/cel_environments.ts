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
import { celProblem } from "../../../lib/lang/cel/check.ts";
import { type Checks, pickText } from "./checks.ts";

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

/** The names that a minor version has, of those that were added in a later one. */
function added(minor: number, since: number, names: string): string {
  return minor >= since ? ` ${names}` : "";
}

function diskOf(minor: number): CelType {
  return object({
    uint: "size io_size sector_size",
    bool: "readonly rotational cdrom",
    string: "model serial modalias wwid bus_path sub_system transport dev_path pretty_size uuid" +
      added(minor, 14, "firmware_version") +
      added(minor, 15, "device_mapper_name device_mapper_uuid device_mapper_kind"),
    texts: "secondary_disks symlinks",
  });
}

const VOLUME = object({
  uint: "size sector_size io_size block_size filesystem_block_size probed_size partition_index " +
    "offset",
  string: "name uuid label partition_uuid partition_type partition_label type device_path parent " +
    "dev_path parent_dev_path pretty_size",
});

function linkOf(minor: number): CelType {
  return object({
    uint: "index link_index flags mtu master_index",
    int: "type operational_state speed_megabits port duplex",
    bytes: "hardware_addr broadcast_addr permanent_addr",
    string: "queue_disc kind slave_kind bus_path pciid driver driver_version firmware_version " +
      "product_id vendor_id product vendor alias",
    bool: "link_state",
    texts: "alt_names",
    dyn: "vlan bridge_master bond_master wireguard vrf_master" + added(minor, 14, "veth") +
      added(minor, 15, "mac_vlan vxlan"),
  });
}

const CPU = object({
  uint: "cpu_info_min_frequency_khz cpu_info_max_frequency_khz base_frequency_khz cpu_capacity " +
    "scaling_min_frequency_khz scaling_max_frequency_khz",
  string: "driver governor energy_performance_preference core_type",
  texts: "available_governors available_ep_ps",
  dyn: "affected_cp_us related_cp_us",
});

const CLASSES = typed({ int: "Besteffort Burstable Guaranteed Podruntime System" });

/** Memory pressure variables, for the machine and per QoS class. `d_` prefixes a delta. */
const PRESSURE = ["some", "full"].flatMap((share) =>
  ["avg10", "avg60", "avg300", "total"].map((span) => `memory_${share}_${span}`)
);
const USAGE = ["memory_current", "memory_peak", "memory_max"];
const BY_CLASS: CelType = { kind: "map", key: scalar("int"), of: scalar("double") };

const GLOB: CelFunction = {
  signature: "glob(string,string) -> bool",
  run: (pattern, text) => matchesWildcard(String(pattern), String(text)),
};

function selector(
  constants: CelEnvironment["constants"],
  functions: readonly CelFunction[],
  ...names: readonly (readonly [string, CelType])[]
): CelEnvironment {
  return defineCelEnvironment({ result: "bool", names, constants, functions });
}

const OPTIONAL_SIZE: CelType = { kind: "optional", of: scalar("uint") };

const OOM_TRIGGER = selector(
  UNITS,
  [{ signature: "multiply_qos_vectors(map,map) -> double" }],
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
);

const OOM_RANKING = defineCelEnvironment({
  result: "double",
  constants: UNITS,
  functions: [],
  names: [
    ...USAGE.map((name): [string, CelType] => [name, OPTIONAL_SIZE]),
    ["path", scalar("string")],
    ["class", scalar("int")],
    ...CLASSES,
  ],
});

/** A kind of configuration field with an expression. `member` selects members of RAID and LVM. */
export type CelPlace = "disk" | "volume" | "member" | "link" | "cpu" | "oomTrigger" | "oomRanking";

type Environments = Readonly<Record<CelPlace, CelEnvironment>>;

function environmentsOf(minor: number): Environments {
  const disk = ["disk", diskOf(minor)] as const;
  const volume = ["volume", VOLUME] as const;
  const system = ["system_disk", scalar("bool")] as const;
  const boot = ["boot_disk", { kind: "optional", of: scalar("bool") }] as const;
  return {
    disk: selector(UNITS, [GLOB], disk, system),
    volume: selector(UNITS, [], volume, disk, ...minor >= 15 ? [system, boot] : []),
    member: selector(UNITS, [GLOB], volume, disk, ["volume_id", scalar("string")], system),
    link: selector({}, [GLOB, { signature: "mac(bytes) -> string" }], ["link", linkOf(minor)]),
    cpu: selector({}, [GLOB], ["cpu", CPU]),
    oomTrigger: OOM_TRIGGER,
    oomRanking: OOM_RANKING,
  };
}

/** The CEL environment of each kind of configuration field, in the newest Talos. */
export const CEL_ENVIRONMENTS: Environments = environmentsOf(Infinity);

const BY_MINOR = new Map<number, Environments>();

/** Why the Talos that is checked refuses the expression at a path; `undefined` also for none. */
export function expressionProblem(
  { minor }: Checks,
  value: unknown,
  path: string,
  place: CelPlace,
): string | undefined {
  const expression = pickText(value, path);
  if (expression === "") return undefined;
  const environments = BY_MINOR.get(minor) ?? environmentsOf(minor);
  BY_MINOR.set(minor, environments);
  return celProblem(expression, environments[place]);
}
