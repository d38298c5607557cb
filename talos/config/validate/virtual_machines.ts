// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks of documents about virtual machines. @module */

import {
  addError,
  addErrors,
  addProblem,
  addWarning,
  type Checks,
  type DocumentCheck,
  firstProblem,
  isPresent,
  isRepeated,
  isTrue,
  pick,
  pickList,
  pickNumber,
  pickText,
  quote,
  type Rule,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { readEmbeddedYaml } from "./embedded_yaml.ts";
import { checkIdList, sliceNameProblem } from "./host_resources.ts";
import { hypervisorNameProblem, millicoresProblem, poolNameProblem } from "./values.ts";
import { checkDevices, sizeProblem } from "./virtual_machine_devices.ts";

/** Checks by kind. */
export const VIRTUAL_MACHINE_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  ContentLibraryConfig: (checks, value) => {
    addProblem(checks, hypervisorNameProblem(pickText(value, "name")), "name");
    const volume = pickText(value, "backing.volume");
    const problem = firstProblem(
      [volume === "", "is required"],
      [/[^A-Za-z0-9-]/.test(volume), "can only contain ASCII letters, digits and hyphens"],
    );
    addProblem(checks, problem, "backing.volume", "backing.volume ");
  },
  VirtualMachineConfig: checkMachine,
  VirtualMachineProfileConfig: checkProfile,
};

const MAX_NUMA_NODE = 16_383;
const MIN_MILLICORES = 10;
const MAX_MILLICORES = 175_921_860_444;

function checkMachine(checks: Checks, value: Fields): void {
  addProblem(checks, hypervisorNameProblem(pickText(value, "name")), "name");
  if (isPresent(value, "profile")) {
    addProblem(checks, hypervisorNameProblem(pickText(value, "profile")), "profile", "profile: ");
  }
  const secureBoot = "firmware.secureBoot.enabled";
  addErrors(
    checks,
    ...["powerState", "cpu.count", "firmware.type"]
      .map((path): Rule => [!isPresent(value, path), path, `${path} is required`]),
    [
      isTrue(value, secureBoot) && pickText(value, "firmware.type") === "bios",
      secureBoot,
      `${secureBoot}: secure boot requires firmware type uefi`,
    ],
  );
  checkCpu(checks, value);
  addProblem(checks, sizeProblem(value, "memory.size"), "memory.size");
  if (isPresent(value, "memory.numa")) {
    checkIdList(checks, pickText(value, "memory.numa.nodes"), "memory.numa.nodes", MAX_NUMA_NODE);
  }
  checkDevices(checks, value);
  checkCloudInit(checks, pick(value, "guest.cloudInit"));
}

function checkCpu(checks: Checks, value: Fields): void {
  const count = pickNumber(value, "cpu.count");
  const limit = pickText(value, "cpu.limit");
  const slice = pickText(value, "cpu.slice");
  if (limit !== "") {
    const problem = millicoresProblem(limit) ?? firstProblem([
      parseInt(limit) < MIN_MILLICORES || parseInt(limit) > MAX_MILLICORES,
      `must be between ${MIN_MILLICORES} and ${MAX_MILLICORES} millicores`,
    ]);
    addProblem(checks, problem, "cpu.limit", "cpu.limit ");
  }
  if (slice !== "") addProblem(checks, sliceNameProblem(slice), "cpu.slice", "cpu.slice: ");
  const geometry = ["sockets", "cores", "threads"].map((field) => `cpu.topology.${field}`);
  const product = geometry.reduce((product, path) => product * pickNumber(value, path), 1);
  if (geometry.some((path) => isPresent(value, path))) {
    const problem = firstProblem(
      [product === 0, "sockets, cores and threads must all be specified and positive"],
      [product !== count, "sockets * cores * threads must equal cpu.count"],
    );
    addProblem(checks, problem, "cpu.topology", "cpu.topology: ");
  }
  const pins = pickList(value, "cpu.topology.pinning.vcpus");
  const vcpus = pins.map((pin) => pickNumber(pin, "vcpu"));
  for (const [i, vcpu] of vcpus.entries()) {
    const path = `cpu.topology.pinning.vcpus[${i}]`;
    addErrors(
      checks,
      [
        count > 0 && vcpu >= count,
        path,
        `${path}: vcpu ${vcpu} must be less than cpu.count ${count}`,
      ],
      [isRepeated(vcpus, i), path, `${path}: duplicate vcpu ${vcpu}`],
    );
    checkIdList(checks, pickText(pins[i], "cpus"), `${path}.cpus`);
  }
  const emulator = "cpu.topology.pinning.emulator";
  if (isPresent(value, emulator)) checkIdList(checks, pickText(value, emulator), emulator);
}

function checkCloudInit(checks: Checks, seed: unknown): void {
  if (seed === undefined) return;
  const path = "guest.cloudInit";
  if (!["metaData", "userData", "networkConfig"].some((field) => isPresent(seed, field))) {
    const message = `${path}: at least one of metaData, userData or networkConfig must be set`;
    return addError(checks, message, path);
  }
  addProblem(checks, poolNameProblem(pickText(seed, "pool")), `${path}.pool`, `${path}.pool: `);
  const metaData = readEmbeddedYaml(pickText(seed, "metaData") || "{}");
  const isNetworkYaml = readEmbeddedYaml(pickText(seed, "networkConfig")) !== undefined;
  addErrors(
    checks,
    [!(metaData instanceof Map), `${path}.metaData`, `${path}.metaData: must be a YAML mapping`],
    [!isNetworkYaml, `${path}.networkConfig`, `${path}.networkConfig: must be valid YAML`],
  );
  if (metaData instanceof Map && !metaData.has("instance-id")) {
    const message = `${path}: no instance-id, so cloud-init cannot tell a reboot from a new ` +
      "instance and edits to userData may not take effect";
    addWarning(checks, message, path);
  }
}

/** A name that can stand in libvirt's XML as it is. */
const PLAIN_NAME = /^[^ /\\\t\n\r<>&"']+$/;

function checkProfile(checks: Checks, value: Fields): void {
  const name = pickText(value, "name");
  const machine = pickText(value, "machine");
  const isMachine = /^(?:q35|pc|virt|(?:pc-q35|pc-i440fx|virt)-.+)$/.test(machine);
  const isCustom = pickText(value, "cpu.mode") === "custom";
  const fallback = pickText(value, "cpu.fallback");
  const features = pickList(value, "cpu.features");
  const hasDetails = isPresent(value, "cpu.model") || fallback !== "" || features.length > 0;
  addProblem(checks, hypervisorNameProblem(name), "name");
  addErrors(
    checks,
    [
      /^(?:host$|legacy$|passthrough$|compat-)/.test(name),
      "name",
      `profile name ${quote(name)} is reserved`,
    ],
    [
      !isMachine || !PLAIN_NAME.test(machine),
      "machine",
      `machine ${
        quote(machine)
      } must be q35, pc, pc-q35-*, pc-i440fx-* (amd64) or virt, virt-* (arm64)`,
    ],
    [
      !isPresent(value, "cpu.mode"),
      "cpu",
      "cpu.mode must be host-model, host-passthrough or custom",
    ],
    [
      !isCustom && hasDetails,
      "cpu",
      "cpu.model, cpu.fallback and cpu.features are only allowed with custom mode",
    ],
    [
      isCustom && !PLAIN_NAME.test(pickText(value, "cpu.model")),
      "cpu.model",
      "cpu.model must be a nonempty model name",
    ],
    [
      !["", "forbid", "allow"].includes(fallback),
      "cpu.fallback",
      `cpu.fallback ${quote(fallback)} is invalid`,
    ],
  );
  const names = features.map((feature) => pickText(feature, "name"));
  for (const [i, feature] of features.entries()) {
    const path = `cpu.features[${i}]`;
    addErrors(
      checks,
      [!PLAIN_NAME.test(pickText(feature, "name")), path, `${path}.name is invalid`],
      [isRepeated(names, i), path, `${path}.name is duplicated`],
      [!isPresent(feature, "policy"), path, `${path}.policy is required`],
    );
  }
}
