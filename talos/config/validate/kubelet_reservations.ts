// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the kubelet's settings against the cgroups whose limits Talos manages. @module */

import {
  addError,
  type Checks,
  isPresent,
  pick,
  pickEntries,
  pickText,
  pickTexts,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { cleanPath } from "./values.ts";

/** The settings of a kubelet, from either form of the configuration. */
export interface KubeletSettings {
  readonly config: ReadonlyMap<string, unknown>;
  /** The values of each flag, whose name is written with hyphens. */
  readonly flags: ReadonlyMap<string, readonly string[]>;
}

/** Reads a KubeletConfig, or else `machine.kubelet`. */
export function readKubelet(
  document: Fields | undefined,
  main: Fields | undefined,
): KubeletSettings {
  const kubelet = document ?? pick(main, "machine.kubelet");
  const flags = new Map<string, readonly string[]>();
  for (const [written, values] of pickEntries(kubelet, "extraArgs")) {
    const flag = written.replaceAll("_", "-");
    flags.set(flag, [...flags.get(flag) ?? [], ...[values].flat().map(String)]);
  }
  return { config: new Map(pickEntries(kubelet, document ? "config" : "extraConfig")), flags };
}

const MEMORY_ROOTS = ["/taloscontainers", "/virtualmachines.partition"];

/** The flags that conflict with a memory limit of `kubepods`. */
const MEMORY_FLAGS = [
  "system-reserved",
  "kube-reserved",
  "system-reserved-cgroup",
  "kube-reserved-cgroup",
  "enforce-node-allocatable",
  "cgroups-per-qos",
  "cgroup-root",
  "cgroup-driver",
  "memory-manager-policy",
  "reserved-memory",
  "eviction-hard",
  "config-dir",
];

function splitValues(values: readonly string[] | undefined): string[] | undefined {
  return values?.flatMap((value) => value.split(",")).map((item) => item.trim());
}

function enforcementOf({ config, flags }: KubeletSettings): readonly string[] {
  return splitValues(flags.get("enforce-node-allocatable")) ??
    (config.has("enforceNodeAllocatable") ? pickTexts(config, "enforceNodeAllocatable") : ["pods"]);
}

function cgroupOf({ config, flags }: KubeletSettings, owner: string): string {
  const name = flags.get(`${owner}-reserved-cgroup`)?.at(-1);
  return cleanPath(`/${name ?? pickText(config, `${owner}ReservedCgroup`)}`);
}

function hasMemory(config: KubeletSettings["config"], field: string): boolean {
  return pickEntries(config, field).some(([key]) => key === "memory");
}

function reservesMemory({ config, flags }: KubeletSettings, owner: string): boolean {
  const pairs = splitValues(flags.get(`${owner}-reserved`));
  if (pairs !== undefined) return pairs.some((pair) => /^memory\s*(?:=|$)/.test(pair));
  const isDefault = owner === "system" && pickEntries(config, "systemReserved").length === 0;
  return isDefault || hasMemory(config, `${owner}Reserved`);
}

/** Checks the kubelet against the WorkloadResourceConfig, or against Talos's limits without one. */
export function checkKubeletMemory(
  checks: Checks,
  kubelet: KubeletSettings,
  limits: Fields | undefined,
): void {
  const enforced = enforcementOf(kubelet);
  for (const owner of ["system", "kube"]) {
    const cgroup = cgroupOf(kubelet, owner);
    const key = `${owner}-reserved`;
    const isConflict = limits === undefined
      ? MEMORY_ROOTS.includes(cgroup) && enforced.includes(key) && reservesMemory(kubelet, owner)
      : [...MEMORY_ROOTS, "/system/extensions"].includes(cgroup) &&
        (enforced.includes(key) || enforced.includes(`${key}-compressible`));
    if (!isConflict) continue;
    const message = `kubelet configuration field "${owner}ReservedCgroup" ${quote(cgroup)} is a ` +
      'Talos-managed cgroup: it cannot be enforced with "enforceNodeAllocatable"; use another cgroup';
    addError(checks, message);
  }
  const isLimited = (root: string): boolean => isPresent(limits, `${root}.memory.limit`);
  if (isLimited("kubepods")) checkPodLimit(checks, kubelet);
  else if (
    ["taloscontainers", "virtualMachines"].some(isLimited) && kubelet.flags.has("config-dir")
  ) {
    addError(checks, 'kubelet argument "config-dir" conflicts with WorkloadResourceConfig');
  }
}

function checkPodLimit(checks: Checks, kubelet: KubeletSettings): void {
  const { config, flags } = kubelet;
  const conflict = "conflicts with the kubepods memory limit of WorkloadResourceConfig";
  for (const flag of MEMORY_FLAGS.filter((flag) => flags.has(flag))) {
    addError(checks, `kubelet argument "${flag}" ${conflict}`);
  }
  const enforced = enforcementOf(kubelet);
  const driver = config.get("cgroupDriver");
  const fields: Readonly<Record<string, boolean>> = {
    "systemReserved.memory": hasMemory(config, "systemReserved"),
    "kubeReserved.memory": hasMemory(config, "kubeReserved"),
    cgroupsPerQOS: config.get("cgroupsPerQOS") === false,
    cgroupDriver: typeof driver === "string" && driver !== "cgroupfs",
    memoryManagerPolicy: config.get("memoryManagerPolicy") === "Static",
    enforceNodeAllocatable: !enforced.includes("pods") || enforced.includes("system-reserved"),
    kubeReservedCgroup: enforced.includes("kube-reserved") &&
      cgroupOf(kubelet, "kube") === "/kubepods",
  };
  for (const [field, isConflict] of Object.entries(fields)) {
    if (isConflict) addError(checks, `kubelet configuration field "${field}" ${conflict}`);
  }
}

/** Checks the kubelet of a machine whose CPUPartitionConfig bounds `kubepods`. */
export function checkKubeletCpus(checks: Checks, { config, flags }: KubeletSettings): void {
  const hasOtherPolicy = config.has("cpuManagerPolicy") &&
    config.get("cpuManagerPolicy") !== "static";
  const settings = [
    ...["reservedSystemCPUs", "systemReservedCgroup", "kubeReservedCgroup"]
      .filter((field) => config.has(field)),
    ...["reserved-cpus", "system-reserved-cgroup", "kube-reserved-cgroup"]
      .filter((flag) => flags.has(flag)),
    ...hasOtherPolicy ? ["cpuManagerPolicy"] : [],
    ...flags.get("cpu-manager-policy")?.some((policy) => policy !== "static")
      ? ["cpu-manager-policy"]
      : [],
  ];
  for (const setting of settings) {
    const message = `the kubelet's "${setting}" conflicts with the kubepods root of ` +
      "CPUPartitionConfig, from which Talos derives the reserved CPUs and the static policy";
    addError(checks, message);
  }
}
