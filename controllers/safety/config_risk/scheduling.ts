// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts how a configuration changes the labels, taints and allocatable resources of its Node. @module */

import { createHash } from "node:crypto";
import { asTree } from "../../../adapters/kubernetes/objects.ts";
import { amountOf, type PlacementNode } from "../../../adapters/kubernetes/placement_objects.ts";
import {
  addedTaints,
  formatTaint,
  type NodeMetadata,
  nodeMetadataOf,
} from "../../../talos/config/node_metadata.ts";
import { type Documents, isControlPlane, isHidden, mainValueOf, valueOf } from "./fields.ts";

/** The settings that decide which pods a node can take. */
export interface Scheduling extends NodeMetadata {
  /** By resource, what pods cannot request: quantities, and percentages of the capacity. */
  readonly reserved: Readonly<Record<string, readonly string[]>>;
  readonly maxPods: number;
  readonly podsPerCore: number;
}

/** The settings of one machine, before and after a change. */
export interface SchedulingChange {
  readonly before: Scheduling;
  readonly after: Scheduling;
  /** The same on all machines that get the same change. */
  readonly key: string;
  /** Only a pod that avoids a label can lose its node, so the change does not wait for its check. */
  readonly onlyAddsLabels: boolean;
}

const DEFAULT_MAX_PODS = 110;
const DEFAULT_EVICTION = { "memory.available": "100Mi", "nodefs.available": "10%" };

/** Reads a normalized configuration. As in the kubelet, a flag replaces the field. */
export function schedulingOf(documents: Documents): Scheduling {
  const setting = (field: string, flag: string): unknown =>
    valueOf(documents, "KubeletConfig", `extraArgs.${flag}`) ??
      valueOf(documents, "KubeletConfig", `config.${field}`);
  const mapOf = (field: string, flag: string) => {
    const value = setting(field, flag);
    const entries = typeof value === "string" || Array.isArray(value)
      ? String(value).split(",").map((pair) => pair.split(/[=<]/).map((word) => word.trim()))
      : Object.entries(asTree(value));
    return entries.length > 0 ? Object.fromEntries(entries) : undefined;
  };
  const memory = isControlPlane(documents) ? "512Mi" : "384Mi";
  const system = mapOf("systemReserved", "system-reserved") ??
    { "cpu": "50m", memory, "ephemeral-storage": "256Mi" };
  const kube = mapOf("kubeReserved", "kube-reserved") ?? {};
  const eviction = mapOf("evictionHard", "eviction-hard") ?? DEFAULT_EVICTION;
  const cpus = countCpus(setting("reservedSystemCPUs", "reserved-cpus"));
  const pages = Number(asTree(valueOf(documents, "SysctlConfig", "params"))["vm.nr_hugepages"]) ||
    Number(asTree(mainValueOf(documents, "machine.sysctls"))["vm.nr_hugepages"]);
  const textsOf = (...values: unknown[]): string[] => values.filter(Boolean).map(String);
  return {
    ...nodeMetadataOf(documents),
    reserved: {
      "cpu": cpus > 0 ? textsOf(cpus) : textsOf(system.cpu, kube.cpu),
      "memory": textsOf(
        ...[system.memory, kube.memory, eviction["memory.available"], pages && `${2 * pages}Mi`],
      ),
      "ephemeral-storage": textsOf(
        ...[system["ephemeral-storage"], kube["ephemeral-storage"], eviction["nodefs.available"]],
      ),
    },
    maxPods: Number(setting("maxPods", "max-pods")) || DEFAULT_MAX_PODS,
    podsPerCore: Number(setting("podsPerCore", "pods-per-core")) || Infinity,
  };
}

/** The size of a list such as `0-1,4`. */
function countCpus(list: unknown): number {
  return [...String(list ?? "").matchAll(/(\d+)(?:-(\d+))?/g)]
    .reduce((sum, [, first, last = first]) => sum + Number(last) - Number(first) + 1, 0);
}

/** How a configuration changes what a node can take; `undefined` if it does not. */
export function schedulingChangeOf(
  before: Scheduling,
  after: Scheduling,
): SchedulingChange | undefined {
  const [old, wanted] = [wordsOf(before), wordsOf(after)];
  const [removed, added] = [[...old.difference(wanted)].sort(), [...wanted.difference(old)].sort()];
  if (removed.length + added.length === 0) return undefined;
  return {
    before,
    after,
    key: createHash("sha256").update(JSON.stringify([removed, added])).digest("hex").slice(0, 12),
    onlyAddsLabels: removed.length === 0 && added.every((word) => word.startsWith("label ")),
  };
}

function wordsOf({ labels, taints, reserved, maxPods, podsPerCore }: Scheduling): Set<string> {
  return new Set([
    ...Object.entries(labels).map(([key, value]) => `label ${key}=${value}`),
    ...taints.map((taint) => `taint ${formatTaint(taint)}`),
    ...Object.entries(reserved).map(([name, amounts]) => `reserved ${name}=${amounts}`),
    `pods ${maxPods} ${podsPerCore}`,
  ]);
}

/** The Node after a change. A value from a secret is unknown, and changes nothing. */
export function predictNode(
  node: PlacementNode,
  { before, after }: Pick<SchedulingChange, "before" | "after">,
): PlacementNode {
  const removed = addedTaints(after.taints, before.taints);
  const added = addedTaints(before.taints, after.taints).filter(({ value }) => !isHidden(value));
  const labels = [
    ...Object.entries(node.labels).filter(([key]) =>
      key in after.labels || !(key in before.labels)
    ),
    ...Object.entries(after.labels).filter(([, value]) => !isHidden(value)),
  ];
  const allocatable = Object.entries(node.allocatable).map(([name, amount]) => {
    const [old = 0, wanted = 0] = [before, after].map((each) => limitOf(name, each, node));
    if (name === "pods" && wanted !== old) return [name, wanted];
    // The kubelet may subtract more than the settings show, such as huge pages of the kernel.
    return [name, Math.max(0, amount + (wanted - old || 0))];
  });
  return {
    ...node,
    labels: Object.fromEntries(labels),
    taints: [
      ...node.taints.filter(({ key }) => !removed.some((taint) => taint.key === key)),
      ...added,
    ],
    allocatable: Object.fromEntries(allocatable),
  };
}

/** What the settings leave of a resource; not a number if one of them is unknown. */
function limitOf(name: string, settings: Scheduling, { capacity }: PlacementNode): number {
  const { reserved, maxPods, podsPerCore } = settings;
  if (name === "pods") return Math.min(1_000 * maxPods, podsPerCore * (capacity.cpu || Infinity));
  const total = capacity[name] ?? 0;
  return (reserved[name] ?? []).reduce(
    (left, text) =>
      left - (text.endsWith("%") ? total * parseFloat(text) / 100 : amountOf(text) ?? NaN),
    total,
  );
}
