// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects } from "node:assert/strict";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { type Content, draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import * as label from "../labels.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { readExisting } from "./existing.ts";
import { exportTemplate } from "./export.ts";
import { machine, TestState } from "./testing.ts";
import { writeTemplate } from "./write.ts";

const OF_CLUSTER = { [label.LABEL_CLUSTER]: "c" };
const IN_SET = { ...OF_CLUSTER, [label.LABEL_MACHINE_SET]: "c-control-planes" };
const OF_MACHINE = { ...IN_SET, [label.LABEL_CLUSTER_MACHINE]: machine(1) };

/** A cluster in the forms that `apply`, an adoption and the clients of Omni write. */
function createCluster(): TestState {
  const state = new TestState();
  const put = <T extends ResourceType>(type: T, id: string, content: Content<T>) =>
    state.put(draftOf(type, newMetadata(type, id), content));
  put(Cluster, "c", {
    spec: {
      talosVersion: "1.13.9",
      kubernetesVersion: "1.34.1",
      backupConfiguration: { interval: { seconds: 60n } },
    },
    annotations: {
      [label.ANNOTATION_VERSION_CONTRACT]: "v1.11",
      "batuta.altlinux.org/endpoint": "https://a:6443",
    },
  });
  put(MachineSet, "c-control-planes", {
    spec: {},
    labels: { ...OF_CLUSTER, [label.LABEL_CONTROL_PLANE_ROLE]: "" },
  });
  put(MachineSet, "c-pool", {
    spec: { machineClass: { name: "any", machineCount: 2 }, updateStrategyConfig: {} },
    labels: { ...OF_CLUSTER, [label.LABEL_WORKER_ROLE]: "" },
  });
  put(MachineSetNode, machine(1), { spec: {}, labels: IN_SET });
  const data = "machine:\r\n  env: {A: b} # note";
  put(ConfigPatch, "500-unnamed", { spec: { data }, labels: OF_MACHINE });
  put(ConfigPatch, "010-system", {
    spec: { data },
    labels: { ...OF_CLUSTER, [label.LABEL_SYSTEM_PATCH]: "" },
  });
  put(ConfigPatch, "600-off", {
    spec: { data },
    labels: { ...OF_CLUSTER, [label.LABEL_DISABLED]: "" },
  });
  put(ConfigPatch, `000-cm-${machine(1)}-install-disk`, {
    spec: { data: "machine:\n  install:\n    disk: /dev/sda\n" },
    labels: OF_MACHINE,
    annotations: { name: "install-disk" },
  });
  for (const id of ["202-cluster-c-app", "by-hand"]) {
    put(KubernetesManifestGroup, id, {
      spec: { mode: 1, data: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" },
      labels: OF_CLUSTER,
      annotations: { name: "app" },
    });
  }
  return state;
}

async function exported(state: TestState): Promise<string> {
  return writeTemplate(exportTemplate("c", await readExisting(state, { cluster: "c" })).documents);
}

Deno.test("the export of a cluster that no template created has no difference", async () => {
  const state = createCluster();
  const text = await exported(state);
  const { changes, isInSync } = await state.sync(text);
  deepStrictEqual(
    [changes.map(({ resource }) => resource.metadata.id), isInSync],
    [["c"], true],
    text,
  );
  deepStrictEqual([(await state.plan(text)).changes, await exported(state)], [[], text]);
});

Deno.test("an edit of such an export changes only its own resource", async () => {
  const state = createCluster();
  await state.sync(await exported(state));
  const { changes } = await state.plan((await exported(state)).replace("size: 2", "size: 3"));
  deepStrictEqual(changes.map(({ resource }) => resource.metadata.id), ["c-pool"]);
});

Deno.test("an export has hand-made manifests and extensions, and its sync takes them over", async () => {
  const state = createCluster();
  const type = ExtensionsConfiguration;
  for (const name of ["iscsi-tools", "zfs"]) {
    const content = { spec: { extensions: [name] }, labels: OF_CLUSTER };
    state.put(draftOf(type, newMetadata(type, name), content));
  }
  state.put(draftOf(KubernetesManifestGroup, newMetadata(KubernetesManifestGroup, "cni-c"), {
    spec: { mode: 1, data: "{apiVersion: v1, kind: Namespace, metadata: {name: b}}" },
    labels: OF_CLUSTER,
    annotations: { name: "cni" },
  }));
  const text = await exported(state);
  match(text, /idOverride: cni-c[^]*systemExtensions:\s+- iscsi-tools\s+- zfs\n/);
  const kept = async (template: string) => (await state.plan(template)).kept.map(({ id }) => id);
  deepStrictEqual(await kept(text.replace(/ *- zfs\n/, "")), ["zfs", "600-off", "by-hand"]);
  await state.sync(text);
  const lists = [...state.resources.values()].filter(({ metadata }) => metadata.type === type.type);
  deepStrictEqual(lists.map((list) => list.decode(type.schema).extensions), [[
    "iscsi-tools",
    "zfs",
  ]]);
  deepStrictEqual(await exported(state), text);
});

Deno.test("an export names the settings of a machine from a class, which it omits", async () => {
  const state = createCluster();
  const labels = {
    ...OF_CLUSTER,
    [label.LABEL_MACHINE_SET]: "c-pool",
    [label.LABEL_FROM_CLASS]: "",
  };
  for (const at of [2, 3]) {
    const annotations: Record<string, string> = at === 2
      ? { [label.ANNOTATION_MACHINE_LOCKED]: "" }
      : {};
    state.put(
      draftOf(MachineSetNode, newMetadata(MachineSetNode, machine(at)), {
        spec: {},
        labels,
        annotations,
      }),
    );
  }
  state.put(draftOf(ConfigPatch, newMetadata(ConfigPatch, "900-hostname"), {
    spec: { data: "machine: {network: {hostname: a}}" },
    labels: { ...OF_CLUSTER, [label.LABEL_CLUSTER_MACHINE]: machine(2) },
  }));
  const { skipped } = exportTemplate("c", await readExisting(state, { cluster: "c" }));
  deepStrictEqual(
    skipped.filter(({ reason }) => reason.includes("class")).map(({ name }) => name),
    [
      `the lock and patch "900-hostname" of machine "${machine(2)}"`,
    ],
  );
});

/** A cluster whose machine got a patch while it was free, after a sync of its export. */
async function syncWithMachinePatch() {
  const state = createCluster();
  const draft = (owner: string) =>
    draftOf(ConfigPatch, newMetadata(ConfigPatch, "900-own"), {
      spec: { data: "machine: {nodeLabels: {rack: b}}" },
      labels: { [label.LABEL_MACHINE]: owner },
    });
  const without = await exported(state);
  state.put(draft(machine(1)));
  const existing = await readExisting(state, { cluster: "c", resources: [draft(machine(1))] });
  const text = writeTemplate(exportTemplate("c", existing).documents);
  const { isInSync } = await state.sync(text);
  const patchChanges = async (template: string) =>
    (await state.sync(template)).changes.filter(({ resource }) =>
      resource.metadata.id === "900-own"
    )
      .map(({ verb, resource: { metadata: { labels } } }) => [verb, labels]);
  const giveTo = (owner: string) => state.put(draft(owner));
  return { text, without, isInSync, patchChanges, giveTo };
}

Deno.test("a patch from before a machine joined is exported, and an edit moves it into the cluster", async () => {
  const { text, isInSync, patchChanges } = await syncWithMachinePatch();
  match(text, /rack: b/);
  deepStrictEqual(isInSync, true);
  deepStrictEqual(await patchChanges(text.replace("rack: b", "rack: c")), [
    ["update", { ...OF_CLUSTER, [label.LABEL_CLUSTER_MACHINE]: machine(1) }],
  ]);
});

Deno.test("a template deletes a machine's patch that it had, unless the machine is not a member", async () => {
  const own = await syncWithMachinePatch();
  deepStrictEqual(await own.patchChanges(own.without), [
    ["delete", { [label.LABEL_MACHINE]: machine(1) }],
  ]);
  const other = await syncWithMachinePatch();
  other.giveTo(machine(2));
  await rejects(other.patchChanges(other.text), /already exists outside the cluster/);
  deepStrictEqual(await other.patchChanges(other.without), []);
});
