// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { type Content, draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { Cluster } from "../cluster/cluster.ts";
import { DeferredChangeSet } from "../cluster/deferred_changes.ts";
import { ClusterTemplateRecord } from "../cluster/handover.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "../cluster/machine_set.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { MachineClass } from "../machine/machine.ts";
import { ClusterMaintenance } from "../maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../maintenance/disruption.ts";
import { inWriteOrder, type PendingChange } from "./write_order.ts";
import { InfraMachineConfig } from "../provider/infra_machine.ts";
import { RotateTalosCA } from "../rotation/rotation.ts";

function put<T extends ResourceType>(type: T, id: string, content: Content<T>): PendingChange {
  return { ref: refOf(type, id), draft: draftOf(type, newMetadata(type, id), content) };
}

const remove = (type: ResourceType, id: string) => ({ ref: refOf(type, id), draft: undefined });
const marked = (key = "") => ({ annotations: key === "" ? {} : { [key]: "" } });
const cluster = (talosVersion: string, key?: string) =>
  put(Cluster, "cluster", { spec: { talosVersion }, ...marked(key) });
const set = (machineCount: number) =>
  put(MachineSet, "set", { spec: { machineAllocation: { name: "class", machineCount } } });
const node = (key?: string, set = "set") =>
  put(MachineSetNode, "node", { spec: {}, labels: { [LABEL_MACHINE_SET]: set }, ...marked(key) });
const pause = (isOn: boolean) =>
  put(ClusterMaintenance, "pause", { spec: isOn ? { pause: {} } : {} });
const record = (...ids: string[]) =>
  put(ClusterTemplateRecord, "record", { spec: { entries: ids.map((id) => ({ id })) } });
const CLASS = put(MachineClass, "class", { spec: {} });
const PATCH = put(ConfigPatch, "patch", { spec: {} });

/** Commits are separated by commas, and a deletion starts with a minus. */
function orderOf(stored: readonly PendingChange[], changes: readonly PendingChange[]): string {
  return inWriteOrder(changes, ({ id }) => stored.find(({ ref }) => ref.id === id)?.draft)
    .map((commit) => commit.map(({ ref, draft }) => `${draft ? "" : "-"}${ref.id}`).join(" "))
    .join(", ");
}

const CASES: Record<string, [stored: PendingChange[], changes: PendingChange[], order: string]> = {
  "a new cluster": [[], [set(1), CLASS, cluster("1")], "cluster, class, patch, set"],
  "a new health check": [[], [put(KubernetesHealthCheck, "check", { spec: {} })], "check, patch"],
  "a deleted health check": [[], [remove(KubernetesHealthCheck, "check")], "patch, -check"],
  "a cluster's setting": [[cluster("1")], [cluster("1", "setting")], "cluster, patch"],
  "an upgrade": [[cluster("1")], [node(), cluster("2")], "patch cluster, node"],
  "a cluster's lock": [[cluster("1")], [cluster("2", ANNOTATION_CLUSTER_LOCKED)], "cluster, patch"],
  "a cluster's unlock": [
    [cluster("1", ANNOTATION_CLUSTER_LOCKED)],
    [cluster("1")],
    "patch, cluster",
  ],
  "a machine's lock": [[node()], [node(ANNOTATION_MACHINE_LOCKED)], "node, patch"],
  "a machine's unlock": [[node(ANNOTATION_MACHINE_LOCKED)], [node()], "patch, node"],
  "a replacement": [[node()], [node(ANNOTATION_REPLACE)], "patch, node"],
  "a move": [[node(), set(2)], [set(1), node("", "other")], "patch node set"],
  "a pause": [[pause(false)], [pause(true)], "pause, patch"],
  "the end of a pause": [[pause(true)], [pause(false), node()], "patch, node, pause"],
  "a set's strategy": [[set(1)], [set(1)], "set, patch"],
  "a changed class and size": [[CLASS, set(1)], [set(2), CLASS], "patch, class, set"],
  "a reboot": [[], [put(DisruptionRequest, "reboot", { spec: {} })], "patch, reboot"],
  "a withdrawn disk wipe": [[], [remove(DisruptionRequest, "wipe")], "-wipe, patch"],
  "a withdrawn release": [[], [remove(NodeForceDestroyRequest, "release")], "-release, patch"],
  "a provider's cordon": [
    [],
    [put(InfraMachineConfig, "cordon", { spec: { cordoned: true } })],
    "cordon, patch",
  ],
  "a longer record": [[record("a")], [record("a", "b")], "record, patch"],
  "a shorter record": [[record("a", "b")], [record("a")], "patch, record"],
};

for (const [name, [stored, changes, expected]] of Object.entries(CASES)) {
  Deno.test(`a patch and ${name} are written as: ${expected}`, () => {
    strictEqual(orderOf(stored, [PATCH, ...changes]), expected);
    strictEqual(orderOf(stored, [PATCH, ...changes].reverse()), expected);
  });
}

Deno.test("a disk choice is deleted before its machine joins", () => {
  strictEqual(orderOf([], [node(), remove(MachineInstallDiskConfig, "disk")]), "-disk, node");
});

Deno.test("changes of one resource keep their order", () => {
  const locked = node(ANNOTATION_MACHINE_LOCKED);
  strictEqual(orderOf([locked], [node(), remove(MachineSetNode, "node")]), "node -node");
});

Deno.test("the patch of a re-created cluster follows the old cluster's deletion", () => {
  const changes = [remove(Cluster, "cluster"), cluster("1"), node(), PATCH];
  strictEqual(orderOf([cluster("1")], changes), "-cluster, cluster, patch, node");
});

Deno.test("a machine keeps its configuration until the commit that removes it", () => {
  const targets = [[Cluster, LABEL_CLUSTER], [MachineSet, LABEL_MACHINE_SET], [
    MachineSetNode,
    LABEL_CLUSTER_MACHINE,
  ]] as const;
  for (const [type, label] of targets) {
    const stored = [put(ConfigPatch, "patch", { spec: {}, labels: { [label]: "own" } })];
    const orderWith = (id: string) =>
      orderOf(stored, [remove(type, id), remove(ConfigPatch, "patch")]);
    strictEqual(orderWith("own"), "-own -patch");
    strictEqual(orderWith("other"), "-patch, -other");
  }
  const changes = [remove(MachineSetNode, "id"), remove(MachineInstallDiskConfig, "id")];
  strictEqual(orderOf([put(MachineInstallDiskConfig, "id", { spec: {} })], changes), "-id -id");
});

Deno.test("a cluster's lock stays behind an earlier change that it would refuse", () => {
  const member = (set: string) =>
    put(MachineSetNode, "node", {
      spec: {},
      labels: { [LABEL_CLUSTER]: "cluster", [LABEL_MACHINE_SET]: set },
    });
  const [stored, lock] = [[cluster("1"), member("a")], cluster("1", ANNOTATION_CLUSTER_LOCKED)];
  strictEqual(orderOf(stored, [member("b"), lock]), "node cluster");
  strictEqual(orderOf(stored, [remove(MachineSetNode, "node"), lock]), "-node cluster");
  strictEqual(
    orderOf(stored, [put(RotateTalosCA, "cluster", { spec: {} }), lock]),
    "cluster cluster",
  );
  strictEqual(orderOf(stored, [lock, member("b")]), "cluster, node");
});

Deno.test("the deferred changes of a role swap share the commit of its removal", () => {
  const rest = put(DeferredChangeSet, "rest", { spec: {} });
  strictEqual(
    orderOf([node()], [PATCH, remove(MachineSetNode, "node"), rest]),
    "patch, -node rest",
  );
});
