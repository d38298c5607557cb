// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the names by which containers, virtual machines and pools use other documents.
 *
 * @module
 */

import {
  addError,
  addProblem,
  type Checks,
  firstProblem,
  isRepeated,
  isTrue,
  pick,
  pickList,
  pickText,
  pickTexts,
  quote,
} from "./checks.ts";
import type { ConfigModel, ModelDocument } from "../config_load.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { dependenciesOf, restartPolicyOf } from "./container_lifecycle.ts";
import { volumeKeyOf } from "./container_mounts.ts";
import { parseIdList } from "./host_resources.ts";

/** The kinds of volumes that share one set of names. Before Talos 1.15, only the first two do. */
const VOLUME_KINDS = [
  "UserVolumeConfig",
  "ExistingVolumeConfig",
  "ExternalVolumeConfig",
  "InlineDataVolumeConfig",
];

function allOf(model: ConfigModel, ...kinds: readonly string[]): ModelDocument[] {
  return model.filter(({ kind }) => kinds.includes(kind));
}

function findNamed(
  model: ConfigModel,
  name: string,
  ...kinds: readonly string[]
): ModelDocument | undefined {
  return allOf(model, ...kinds).find((document) => document.name === name);
}

/** Checks that every name that a document uses is declared, and is free to be used. */
export function checkReferences(checks: Checks, model: ConfigModel, isContainer: boolean): void {
  const volumes = allOf(model, ...VOLUME_KINDS.slice(0, checks.minor >= 15 ? undefined : 2));
  for (const { kind, name } of volumes) {
    const first = volumes.find((other) => other.name === name)?.kind;
    if (first === kind) continue;
    addError(checks, `conflicting documents: ${first}/${name} and ${kind}/${name}`);
  }
  checkContainerOrder(checks, allOf(model, "ContainerConfig"));
  if (checks.minor < 15) return;
  const owners = new Map<string, string>();
  for (const container of allOf(model, "ContainerConfig")) {
    for (const problem of containerProblems(model, container, owners)) {
      addError(checks, `container ${quote(container.name)}: ${problem}`);
    }
  }
  checkBackingVolumes(checks, model, "ContentLibraryConfig", "backing.volume");
  checkBackingVolumes(checks, model, "StoragePoolConfig", "volume.name");
  for (const machine of allOf(model, "VirtualMachineConfig")) {
    const users = [pick(machine.value, "guest.cloudInit"), ...pickList(machine.value, "disks")];
    const prefix = `virtual machine ${quote(machine.name)}: `;
    for (const pool of new Set(users.map((user) => pickText(user, "pool")))) {
      if (pool === "" || findNamed(model, pool, "StoragePoolConfig")) continue;
      addError(
        checks,
        `${prefix}no StoragePoolConfig document declares storage pool ${quote(pool)}`,
      );
    }
    if (!isContainer) addProblem(checks, sliceProblem(model, machine), undefined, prefix);
  }
}

function checkContainerOrder(checks: Checks, containers: readonly ModelDocument[]): void {
  const byName = new Map(containers.map(({ name, value }) => [name, value]));
  const waiting = new Map<string, readonly string[]>();
  for (const [name, value] of byName) {
    const dependencies = dependenciesOf(value);
    waiting.set(name, dependencies.map((dependency) => dependency.name));
    for (const dependency of dependencies) {
      const target = byName.get(dependency.name);
      const what = `container ${quote(name)} depends on container ${quote(dependency.name)}`;
      if (target === undefined) addError(checks, `${what}, which is not configured`);
      else if (dependency.condition === "succeeded" && restartPolicyOf(target) === "always") {
        const need = "which needs its restart policy to be on-failure or never";
        addError(checks, `${what} having succeeded, ${need}`);
      }
    }
  }
  // Containers that can start are removed, until only those remain that wait for a cycle.
  for (let before = -1; before !== waiting.size;) {
    before = waiting.size;
    for (const [name, others] of waiting) {
      if (!others.some((other) => waiting.has(other))) waiting.delete(name);
    }
  }
  if (waiting.size === 0) return;
  const chain = [[...waiting.keys()].sort()[0] ?? ""];
  while (!isRepeated(chain, chain.length - 1)) {
    chain.push(waiting.get(chain.at(-1) ?? "")?.find((other) => waiting.has(other)) ?? "");
  }
  const cycle = chain.slice(chain.indexOf(chain.at(-1) ?? ""));
  addError(checks, `container dependsOn cycle detected: ${cycle.join(" -> ")}`);
}

/** @param owners The container that has each raw volume, to which this one's are added. */
function containerProblems(
  model: ConfigModel,
  { name, value }: ModelDocument,
  owners: Map<string, string>,
): string[] {
  const mounts = pickList(value, "mounts").flatMap((mount, i) => {
    const problem = mountProblem(model, pick(mount, volumeKeyOf(mount)));
    return problem === undefined ? [] : [`mounts[${i}]: ${problem}`];
  });
  const devices = pickList(value, "devices").flatMap((device, i) => {
    const volume = pickText(device, "rawVolume.name");
    const owner = owners.get(volume) ?? name;
    owners.set(volume, owner);
    const what = `raw volume ${quote(volume)}`;
    const problem = firstProblem(
      [!findNamed(model, volume, "RawVolumeConfig"), `no RawVolumeConfig declares ${what}`],
      [owner !== name, `${what} is already handed to container ${quote(owner)}`],
    );
    return volume === "" || problem === undefined ? [] : [`devices[${i}]: ${problem}`];
  });
  const profile = pickText(value, "security.seccompProfile.localhostProfile");
  const isDeclared = profile === "" || findNamed(model, profile, "SeccompProfileConfig") ||
    allOf(model, MAIN_KIND).flatMap(({ value }) => pickList(value, "machine.seccompProfiles"))
      .some((each) => pickText(each, "name") === profile);
  const undeclared = `no SeccompProfileConfig declares seccomp profile ${quote(profile)}`;
  return [...mounts, ...devices, ...isDeclared ? [] : [`security.seccompProfile: ${undeclared}`]];
}

function mountProblem(model: ConfigModel, mount: unknown): string | undefined {
  const name = pickText(mount, "name");
  if (name === "") return undefined;
  const volume = findNamed(model, name, ...VOLUME_KINDS);
  const options = pickTexts(mount, "options");
  const what = `volume ${quote(name)}`;
  return firstProblem([
    volume === undefined,
    "no UserVolumeConfig, ExistingVolumeConfig, ExternalVolumeConfig or InlineDataVolumeConfig " +
    `declares ${what}`,
  ], [
    volume?.kind === "InlineDataVolumeConfig" &&
    (options.includes("rw") || options.includes("rshared")),
    `inline data ${what} can't be mounted with the rw or rshared option`,
  ], [
    isTrue(volume?.value, "mount.readOnly") && !options.includes("ro"),
    `${what} is configured read-only, so it must be mounted with the ro option`,
  ]);
}

function checkBackingVolumes(checks: Checks, model: ConfigModel, kind: string, path: string): void {
  const users = allOf(model, kind);
  const names = users.map(({ value }) => pickText(value, path));
  for (const [i, name] of names.entries()) {
    const volume = findNamed(model, name, ...VOLUME_KINDS.slice(0, 3));
    const problem = firstProblem(
      [!volume, "must be a UserVolumeConfig, ExistingVolumeConfig or ExternalVolumeConfig"],
      [isTrue(volume?.value, "mount.readOnly"), "is read-only"],
      [isRepeated(names, i), `already backs ${quote(users[names.indexOf(name)]?.name ?? "")}`],
    );
    const prefix = `${kind} ${quote(users[i]?.name ?? "")}: ${path} ${quote(name)} `;
    if (name !== "") addProblem(checks, problem, undefined, prefix);
  }
}

function sliceProblem(model: ConfigModel, { value }: ModelDocument): string | undefined {
  const root = pick(allOf(model, "CPUPartitionConfig")[0]?.value, "virtualMachines");
  const cpusOf = (holder: unknown, path = "cpus"): Set<number> =>
    parseIdList(pickText(holder, path)) ?? new Set();
  const name = pickText(value, "cpu.slice");
  if (cpusOf(root).size === 0) {
    return name === ""
      ? undefined
      : "cpu.slice: CPUPartitionConfig does not bound the virtual machine root";
  }
  const slices = pickList(root, "slices");
  const pool = name === ""
    ? slices.reduce<Set<number>>((shared, slice) => shared.difference(cpusOf(slice)), cpusOf(root))
    : cpusOf(slices.find((slice) => pickText(slice, "name") === name));
  const pinning = pick(value, "cpu.topology.pinning");
  const pins = [
    cpusOf(pinning, "emulator"),
    ...pickList(pinning, "vcpus").map((pin) => cpusOf(pin)),
  ];
  return firstProblem(
    [
      pool.size === 0 && name !== "",
      `cpu.slice: CPUPartitionConfig declares no slice ${quote(name)}`,
    ],
    [
      pool.size === 0,
      "cpu.slice: the CPUPartitionConfig slices take every CPU, select one of them",
    ],
    [
      pins.some((pin) => !pin.isSubsetOf(pool)),
      "cpu.topology.pinning names CPUs outside its slice",
    ],
  );
}
