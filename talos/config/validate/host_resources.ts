// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the documents that divide or tune the host's CPUs and memory. @module */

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
  pickList,
  pickNumber,
  pickText,
  quote,
  requireName,
  type Rule,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { expressionProblem } from "./cel_environments.ts";
import { hypervisorNameProblem, isNegative, pickBytes } from "./values.ts";

/** Checks by kind. */
export const HOST_RESOURCE_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  CPUPartitionConfig: checkPartition,
  CPUScalingConfig: checkScaling,
  WorkloadResourceConfig: checkMemoryLimits,
};

/** The highest number of a CPU. */
const MAX_CPU = 999;
const PAGE_BYTES = 4096;

/** The cgroups that a CPUPartitionConfig can bound, besides that of the virtual machines. */
const CPU_ROOTS = ["init", "system", "podruntime", "kubepods", "taloscontainers"];

/** The numbers in a list such as `0-3,8`; `undefined` if it is empty or invalid. */
export function parseIdList(list: string, max: number = MAX_CPU): Set<number> | undefined {
  const ids = new Set<number>();
  for (const range of list.split(",")) {
    const [, first, last = first] = /^(\+?\d+)(?:-(\+?\d+))?$/.exec(range) ?? [];
    if (!(Number(first) <= Number(last) && Number(last) <= max)) return undefined;
    for (let id = Number(first); id <= Number(last); id++) ids.add(id);
  }
  return ids;
}

/** Reports a list of CPUs or NUMA nodes that is missing or invalid, and returns a valid one. */
export function checkIdList(
  checks: Checks,
  list: string,
  path: string,
  max: number = MAX_CPU,
): Set<number> | undefined {
  const ids = parseIdList(list, max);
  const problem = list === ""
    ? "is required"
    : `${quote(list)} must be a list such as "0-3,8" of IDs between 0 and ${max}`;
  if (ids === undefined) addError(checks, `${path} ${problem}`, path);
  return ids;
}

/** Why a text cannot name a slice of CPUs, or `undefined`. */
export function sliceNameProblem(name: string): string | undefined {
  const isReserved = name === "shared" || name === "cgroup";
  return isReserved ? `name ${quote(name)} is reserved` : hypervisorNameProblem(name);
}

function checkPartition(checks: Checks, value: Fields): void {
  const roots = new Map(
    [...CPU_ROOTS, "virtualMachines"].filter((root) => isPresent(value, root)).map((root) => [
      root,
      checkIdList(checks, pickText(value, `${root}.cpus`), `${root}.cpus`),
    ]),
  );
  if (roots.size === 0) addError(checks, "at least one root must be bounded");
  const slices = pickList(value, "virtualMachines.slices");
  const names = slices.map((slice) => pickText(slice, "name"));
  let claimed = new Set<number>();
  for (const [i, slice] of slices.entries()) {
    const path = `virtualMachines.slices[${i}]`;
    const rule = (isBroken: boolean, problem: string): void =>
      addErrors(checks, [isBroken, path, `${path}: ${problem}`]);
    const name = pickText(slice, "name");
    addProblem(checks, sliceNameProblem(name), path, `${path}: `);
    rule(isRepeated(names, i), `duplicate slice name ${quote(name)}`);
    const cpus = checkIdList(checks, pickText(slice, "cpus"), `${path}.cpus`);
    if (cpus === undefined) continue;
    const isInside = cpus.isSubsetOf(roots.get("virtualMachines") ?? cpus);
    rule(!isInside, "cpus must be a subset of virtualMachines.cpus");
    rule(!cpus.isDisjointFrom(claimed), "cpus overlap another slice");
    claimed = claimed.union(cpus);
    for (const root of isTrue(slice, "exclusive") ? CPU_ROOTS : []) {
      const other = roots.get(root);
      const what = `exclusive slice ${quote(name)}`;
      rule(other === undefined, `${what} requires ${root} to be bounded`);
      rule(other?.isDisjointFrom(cpus) === false, `${what} overlaps ${root}`);
    }
  }
}

function checkScaling(checks: Checks, value: Fields): void {
  requireName(checks, value);
  const problem = expressionProblem(checks, value, "selector.match", "cpu");
  addProblem(checks, problem, "selector.match", "cpu scaling selector is invalid: ");
  const texts = ["governor", "energyPerformancePreference"];
  const min = pickNumber(value, "minFrequencyKhz");
  const max = pickNumber(value, "maxFrequencyKhz");
  addErrors(
    checks,
    [!isPresent(value, "selector.match"), "selector", "cpu scaling selector is required"],
    ...texts.map((field): Rule => {
      const text = pickText(value, field);
      return [/[/\n ]/.test(text), field, `${field} ${quote(text)} contains invalid characters`];
    }),
    [
      max > 0 && min > max,
      "minFrequencyKhz",
      `minFrequencyKhz ${min} is greater than maxFrequencyKhz ${max}`,
    ],
  );
  if (min + max === 0 && !texts.some((field) => isPresent(value, field))) {
    const name = quote(pickText(value, "name"));
    addWarning(checks, `CPUScalingConfig ${name} sets nothing, so it has no effect`);
  }
}

function checkMemoryLimits(checks: Checks, value: Fields): void {
  const reserved = "reserved.memory";
  const isZero = isPresent(value, reserved) && pickBytes(value, reserved) === 0;
  addErrors(
    checks,
    [isZero, reserved, `${reserved} must be greater than zero`],
    [isNegative(value, reserved), reserved, `${reserved} cannot be negative`],
  );
  let total = 0;
  for (const root of ["kubepods", "taloscontainers", "virtualMachines"]) {
    if (!isPresent(value, root)) continue;
    const path = `${root}.memory.limit`;
    const limit = pickText(value, path);
    const isRelative = limit.endsWith("%");
    const amount = isRelative ? parseFloat(limit) : pickBytes(value, path);
    const problem = firstProblem(
      [limit === "", "is required"],
      [isNegative(value, path), "cannot be negative"],
      [isRelative && limit.includes("."), "must be a whole percentage"],
      [amount === 0, "must be greater than zero"],
      [!isRelative && amount < PAGE_BYTES, `is smaller than the page size of ${PAGE_BYTES} bytes`],
      [amount >= 2 ** 63 - PAGE_BYTES, "is treated as unlimited by the kernel"],
    );
    addProblem(checks, problem, path, `${path} `);
    if (isRelative && problem === undefined) total += amount;
  }
  if (total > 100) addError(checks, `memory limit percentages add up to ${total}%, more than 100%`);
}
