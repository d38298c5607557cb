// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a configuration change needs a reboot.
 *
 * Up to Talos 1.13, a change of the v1alpha1 document outside the fields below needs one. Talos
 * 1.14 never reboots for a configuration.
 *
 * @module
 */

import { type ConfigDocument, isRecord } from "../documents.ts";
import { MAIN_KIND } from "../schema/schema.ts";

type Tree = ConfigDocument["value"];

/** A parsed machine configuration. */
export interface MachineConfig {
  readonly documents: readonly ConfigDocument[];
}

/** Fields of the v1alpha1 document that take effect at once. */
const IMMEDIATE: readonly string[] = [
  "debug",
  "cluster",
  "machine.ca",
  "machine.acceptedCAs",
  "machine.time",
  "machine.certSANs",
  "machine.install",
  "machine.network",
  "machine.sysfs",
  "machine.sysctls",
  "machine.logging",
  "machine.controlPlane",
  "machine.kubelet",
  "machine.kernel",
  "machine.registries",
  "machine.pods",
  "machine.seccompProfiles",
  "machine.nodeLabels",
  "machine.nodeAnnotations",
  "machine.nodeTaints",
  "machine.features.kubernetesTalosAPIAccess",
  "machine.features.kubePrism",
  "machine.features.hostDNS",
  "machine.features.imageCache",
  "machine.features.nodeAddressSortAlgorithm",
];

/** Returns the changed paths that need a reboot, in the key order of `before`. */
export function rebootingChanges(before: MachineConfig, after: MachineConfig): string[] {
  const paths = new Set<string>();
  collect(mainOf(before), mainOf(after), "", paths);
  return [...paths];
}

/** Whether two configurations are equivalent. */
export function sameConfig(before: MachineConfig, after: MachineConfig): boolean {
  const values = ({ documents }: MachineConfig): string =>
    JSON.stringify(sorted(documents.map(({ value }) => value)));
  return values(before) === values(after);
}

function mainOf(config: MachineConfig): Tree {
  return config.documents.find(({ kind }) => kind === MAIN_KIND)?.value ?? {};
}

function collect(before: Tree, after: Tree, prefix: string, into: Set<string>): void {
  for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const path = prefix === "" ? key : `${prefix}.${key}`;
    if (IMMEDIATE.includes(path)) continue;
    const [left, right] = [before[key], after[key]];
    if (isRecord(left) && isRecord(right)) collect(left, right, path, into);
    else if (JSON.stringify(sorted(left)) !== JSON.stringify(sorted(right))) into.add(path);
  }
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (!isRecord(value)) return value;
  return Object.fromEntries(
    // Talos decodes a missing mode of a file as 0.
    Object.entries(value).filter(([key, item]) => key !== "permissions" || Number(item) !== 0).sort(
      ([a], [b]) => a < b ? -1 : 1,
    ).map(([key, item]) => [
      key,
      sorted(item),
    ]),
  );
}
