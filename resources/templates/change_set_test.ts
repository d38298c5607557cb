// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import type { Metadata, ResourceType } from "../../lib/cosi/resource.ts";
import { draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { SETTINGS } from "../cluster/settings.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_INACTIVE,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  LABEL_CLUSTER,
  LABEL_DISABLED,
} from "../labels.ts";
import { type ChangeSet, planDeletion } from "./change_set.ts";
import { findChannelVersions } from "./channel_versions.ts";
import { keyOf, readExisting, typeOf } from "./existing.ts";
import { exportTemplate } from "./export.ts";
import { CLUSTER, CONTROL_PLANE, load, machine, TestState } from "./testing.ts";
import { writeTemplate } from "./write.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import { inWriteOrder } from "./write_order.ts";

const PATCH = "inline: {machine: {certSANs: [a.example.org]}}";
const WORKERS = `---\nkind: Workers\nmachines: [${machine(2)}]\n`;
const BASE = CLUSTER + CONTROL_PLANE + WORKERS;
const WORKER = `---\nkind: Machine\nname: ${machine(2)}\n`;

function withPatches(...fields: readonly string[]): string {
  return `${CLUSTER}patches: [${fields.map((each) => `{${each}, ${PATCH}}`)}]\n${CONTROL_PLANE}`;
}

function lines({ changes }: Pick<ChangeSet, "changes">): string[] {
  return changes.map(({ verb, resource: { metadata } }) =>
    `${verb} ${typeOf(metadata).display.displayType} ${metadata.id.replace(/0{8}-.*-0+/, "m")}`
  );
}

function stored(state: TestState, { type }: ResourceType, id: string) {
  const found = state.resources.get(keyOf({ type, id }));
  ok(found, id);
  return found;
}

/** Adds labels and annotations, or changes the phase, as a user or the server would. */
function edit(state: TestState, type: ResourceType, id: string, change: Partial<Metadata>): void {
  const { metadata, protoSpec } = stored(state, type, id);
  const labels = { ...metadata.labels, ...change.labels };
  const annotations = { ...metadata.annotations, ...change.annotations };
  state.put({ metadata: { ...metadata, ...change, labels, annotations }, protoSpec, yamlSpec: "" });
}

async function synced(text: string): Promise<TestState> {
  const state = new TestState();
  await state.sync(text);
  deepStrictEqual(lines(await state.plan(text)), []);
  return state;
}

Deno.test("a sync keeps locks and server annotations, unless the template had set them", async () => {
  const state = await synced(BASE);
  const annotations = { [ANNOTATION_CLUSTER_LOCKED]: "", [SETTINGS.drainTimeoutMs.key]: "1m" };
  edit(state, Cluster, "c", { annotations });
  edit(state, MachineSetNode, machine(2), { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } });
  deepStrictEqual(lines(await state.plan(BASE)), []);
  const isLocked = () =>
    ANNOTATION_MACHINE_LOCKED in stored(state, MachineSetNode, machine(2)).metadata.annotations;
  const steps = [["locked: false", false], ["locked: true", true], ["", false]] as const;
  for (const [field, expected] of steps) {
    await state.sync(BASE + WORKER + field);
    strictEqual(isLocked(), expected, field);
  }
  edit(state, Cluster, "c", { labels: { team: "a" } });
  deepStrictEqual(lines(await state.sync(BASE)), ["update Cluster c"]);
  const { metadata } = stored(state, Cluster, "c");
  deepStrictEqual([metadata.labels, { ...metadata.annotations, ...annotations }], [
    {},
    metadata.annotations,
  ]);
});

Deno.test("a locked machine of a template keeps the author of its lock, but no skip", async () => {
  const state = await synced(BASE);
  const planWith = async (value: string) => {
    edit(state, MachineSetNode, machine(2), {
      annotations: { [ANNOTATION_MACHINE_LOCKED]: value },
    });
    return lines(await state.sync(BASE + WORKER + "locked: true"))
      .filter((line) => line.includes("MachineSetNode"));
  };
  deepStrictEqual(await planWith("locked by ann"), []);
  deepStrictEqual(await planWith("skipped by ann"), ["update MachineSetNode m2"]);
});

Deno.test("a sync keeps the size of an autoscaled set, and only of such a set", async () => {
  const pool = (size: number, annotations = "") =>
    `${CLUSTER}${CONTROL_PLANE}---\nkind: Workers\nmachineClass: {name: a, size: ${size}}\n${annotations}`;
  const prefix = "batuta.altlinux.org/autoscaler-";
  const autoscaled = `annotations: {${prefix}min: 1, ${prefix}max: 9}`;
  const state = await synced(pool(7, autoscaled));
  deepStrictEqual(lines(await state.plan(pool(1, autoscaled))), []);
  await state.sync(pool(1));
  const { machineAllocation } = stored(state, MachineSet, "c-workers").decode(MachineSet.schema);
  strictEqual(machineAllocation?.machineCount, 1);
});

Deno.test("a sync keeps the patch releases of a channel, unless it pins versions", async () => {
  const channel = "annotations: {batuta.altlinux.org/release-channel: patch}\n";
  const at = (talos: string, annotations = channel) =>
    `kind: Cluster\nname: c\nkubernetes: {version: v1.34.1}\ntalos: {version: v${talos}}\n` +
    annotations + CONTROL_PLANE;
  const state = await synced(at("1.12.10"));
  deepStrictEqual(lines(await state.plan(at("1.12.9"))), []);
  deepStrictEqual(lines(await state.plan(at("1.12.9"), { pinsVersions: true })), [
    "update Cluster c",
  ]);
  const warnings = async (text: string) => {
    const template = await load(text);
    return findChannelVersions(template, await readExisting(state, template));
  };
  match((await warnings(at("1.12.9"))).join(), /Talos to 1.12.10.* would downgrade it to 1.12.9/);
  deepStrictEqual(await warnings(at("1.12.11")), []);
  for (const [talos, annotations] of [["1.12.11"], ["1.12.9", ""], ["1.13.0"]] as const) {
    await state.sync(at(talos, annotations));
    strictEqual(stored(state, Cluster, "c").decode(Cluster.schema).talosVersion, talos);
  }
});

Deno.test("a sync deletes the template's former patches, and hand-made ones only to prune", async () => {
  const state = await synced(withPatches("name: a", "idOverride: own"));
  state.put(draftOf(ConfigPatch, newMetadata(ConfigPatch, "500-by-hand"), {
    spec: {},
    labels: { [LABEL_CLUSTER]: "c" },
    annotations: { name: "by-hand" },
  }));
  const plan = await state.sync(withPatches());
  deepStrictEqual(lines(plan), [
    "delete ConfigPatch 200-cluster-c-a",
    "delete ConfigPatch own",
    "delete ClusterTemplateRecord c",
  ]);
  deepStrictEqual(plan.kept.map(({ id }) => id), ["500-by-hand"]);
  deepStrictEqual(lines(await state.plan(withPatches(), { prune: true })), [
    "delete ConfigPatch 500-by-hand",
  ]);
});

Deno.test("a sync that stops after any write loses track of no patch", async () => {
  const [before, after] = [withPatches("idOverride: old"), withPatches("idOverride: new")];
  for (let count = 0; count <= 4; count++) {
    for (const [next, expected] of [[after, ["new"]], [withPatches(), []]] as const) {
      const state = await synced(before);
      await state.sync(after, count);
      await state.sync(next);
      const patches = [...state.resources.values()].map(({ metadata }) => metadata)
        .filter(({ type }) => type === ConfigPatch.type);
      deepStrictEqual(patches.map(({ id }) => id), expected);
    }
  }
});

Deno.test("a moved patch changes in one step and stays disabled; manifests move first", async () => {
  const text = (...names: string[]) =>
    withPatches(...names.map((name) => `name: ${name}`)).replace(
      "patches:",
      `  manifests: [${
        names.map((name) => `{name: ${name}, mode: one-time, inline: []}`)
      }]\npatches:`,
    );
  const state = await synced(text("a", "b"));
  edit(state, ConfigPatch, "201-cluster-c-b", { labels: { [LABEL_DISABLED]: "" } });
  deepStrictEqual(lines(await state.sync(text("b", "a"))), [
    "create ClusterTemplateRecord c",
    "create ConfigPatch 199.5-cluster-c-b",
    "delete ConfigPatch 201-cluster-c-b",
    "create KubernetesManifestGroup 200-cluster-c-b",
    "create KubernetesManifestGroup 201-cluster-c-a",
    "delete KubernetesManifestGroup 200-cluster-c-a",
    "delete KubernetesManifestGroup 201-cluster-c-b",
  ]);
  ok(LABEL_DISABLED in stored(state, ConfigPatch, "199.5-cluster-c-b").metadata.labels);
});

Deno.test("renaming a set moves its workers before the old set and its patches go", async () => {
  const before = `${BASE}patches: [{idOverride: p, ${PATCH}}]\n`;
  const after = `${BASE}name: big\n`;
  const state = await synced(before);
  const plan = await state.sync(after, 2);
  deepStrictEqual(lines(plan), [
    "create MachineSet c-big",
    "update MachineSetNode m2",
    "delete MachineSet c-workers",
  ]);
  deepStrictEqual([plan.wipes, plan.waitsFor.map(({ id }) => id)], [[], ["c-workers"]]);
  for (const ref of plan.waitsFor) state.resources.delete(keyOf(ref));
  deepStrictEqual(lines(await state.sync(after)), [
    "delete ConfigPatch p",
    "delete ClusterTemplateRecord c",
  ]);
});

Deno.test("a patch that follows its workers to a new set is written next to their move", async () => {
  const patches = `patches: [{idOverride: p, ${PATCH}}]\n`;
  const state = await synced(BASE + patches);
  deepStrictEqual(lines(await state.plan(`${BASE}name: big\n${patches}`)), [
    "create MachineSet c-big",
    "update MachineSetNode m2",
    "update ConfigPatch p",
    "delete MachineSet c-workers",
  ]);
});

Deno.test("a worker of a set that is being deleted joins its new set after its wipe", async () => {
  const before = `${BASE}patches: [{idOverride: p, ${PATCH}}]\n`;
  const after = `${BASE}name: big\n`;
  const state = await synced(before);
  await state.sync(after, 1);
  edit(state, MachineSet, "c-workers", { phase: "tearingDown" });
  const waiting = await state.plan(after);
  deepStrictEqual([lines(waiting), waiting.wipes, waiting.isInSync], [[], [], false]);
  deepStrictEqual(waiting.waitsFor.map(({ id }) => id), [machine(2), "c-workers"]);
  for (const ref of waiting.waitsFor) state.resources.delete(keyOf(ref));
  deepStrictEqual(lines(await state.sync(after)), [
    "delete ConfigPatch p",
    "create MachineSetNode m2",
    "delete ClusterTemplateRecord c",
  ]);
});

Deno.test("switching a set to a class wipes nothing, and unlisting a machine does", async () => {
  const state = await synced(`${BASE}kernelArgs: [quiet]\n`);
  const set = `${CLUSTER}${CONTROL_PLANE}---\nkind: Workers\n`;
  const switched = await state.plan(`${set}machineClass: {name: a, size: 1}`);
  deepStrictEqual([lines(switched), switched.wipes], [
    ["update KernelArg m2", "update MachineSet c-workers"],
    [],
  ]);
  const emptied = await state.plan(set);
  deepStrictEqual(lines(emptied), ["update KernelArg m2", "delete MachineSetNode m2"]);
  strictEqual(emptied.wipes.length, 1);
  const changes = planDeletion(await readExisting(state, { cluster: "c" }));
  deepStrictEqual(lines({ changes }), ["update KernelArg m2", "delete Cluster c"]);
});

Deno.test("a sync takes no machine from another cluster", async () => {
  const state = await synced(BASE);
  await rejects(
    state.plan(BASE.replace("name: c", "name: d")),
    /t.yaml:9: MachineSetNode ".*1" already belongs to cluster "c"/,
  );
});

Deno.test("the sync of an export changes nothing", async () => {
  const state = await synced(`${CLUSTER}  manifests: [{name: m, mode: full, inline: " # none"}]
  healthchecks: [{name: h, job: {a: b}, interval: 90s}]
features: {enableNodeAuditSkip: true, backupConfiguration: {interval: 1h}}
labels: {team: "yes"}
systemExtensions: []
patches: [{name: a, ${PATCH}}, {name: off, ${PATCH}}]
${CONTROL_PLANE}${WORKERS}updateStrategy: {type: Unset}
deleteStrategy: {rolling: {}}
---
kind: Workers
name: pool
machineClass: {name: any, size: unlimited}
${WORKER}locked: true
kernelArgs: []
install: {diskSelector: disk.size > 1u}
---
kind: Machine
name: ${machine(1)}
install: {disk: /dev/vda}
`);
  const exported = async () => exportTemplate("c", await readExisting(state, { cluster: "c" }));
  edit(state, Cluster, "c", { annotations: { [ANNOTATION_IMAGE_SOURCES]: "{}" } });
  const text = writeTemplate((await exported()).documents);
  ok(!text.includes(ANNOTATION_IMAGE_SOURCES), text);
  deepStrictEqual(lines(await state.plan(text)), [], text);
  edit(state, ConfigPatch, "201-cluster-c-off", { labels: { [LABEL_DISABLED]: "" } });
  const { documents, disabled } = await exported();
  deepStrictEqual([lines(await state.plan(writeTemplate(documents))), disabled], [[], [
    "201-cluster-c-off",
  ]]);
});

Deno.test("listing a leaving machine again cancels its removal, until that is too late", async () => {
  const state = await synced(BASE);
  const annotations = { [ANNOTATION_MAY_DRAIN]: "" };
  edit(state, MachineSetNode, machine(2), { phase: "tearingDown", annotations });
  const plan = await state.plan(BASE);
  deepStrictEqual([lines(plan), plan.waitsFor], [["update MachineSetNode m2"], []]);
  const { phase, annotations: kept = {} } = plan.changes[0]?.resource.metadata ?? {};
  deepStrictEqual([phase, ANNOTATION_MAY_DRAIN in kept], ["running", false]);
  const moved = await state.plan(BASE.replace("kind: Workers", "kind: Workers\nname: other"));
  ok(!lines(moved).includes("update MachineSetNode m2"));
  edit(state, MachineSetNode, machine(2), { annotations: { [ANNOTATION_MAY_LEAVE]: "" } });
  const late = await state.plan(BASE);
  deepStrictEqual([lines(late), late.waitsFor.map(({ id }) => id)], [[], [machine(2)]]);
});

Deno.test("a class set shrinks next to the move of its worker, so that it takes no other machine", async () => {
  const pool = (size: number) => `---\nkind: Workers\nmachineClass: {name: any, size: ${size}}\n`;
  const state = await synced(BASE);
  await state.sync(CLUSTER + CONTROL_PLANE + pool(2));
  const named = `${WORKERS}name: big\n`;
  const other = `${pool(1)}name: another\n`;
  deepStrictEqual(lines(await state.plan(CLUSTER + CONTROL_PLANE + pool(1) + named + other)), [
    "create MachineSet c-big",
    "update MachineSet c-workers",
    "update MachineSetNode m2",
    "create MachineSet c-another",
  ]);
});

Deno.test("a sync does not leave the control plane without a machine", async () => {
  const state = await synced(BASE);
  const plan = (field: string) => state.plan(`${CLUSTER}---\nkind: ControlPlane\n${field}\n`);
  // A worker joins the control plane only after its wipe.
  for (const field of ["", "machines: []", `machines: [${machine(2)}]`]) {
    await rejects(plan(field), /would lose all its machines/);
  }
  for (const field of [`machines: [${machine(3)}]`, "machineClass: {name: any, size: 1}"]) {
    strictEqual((await plan(field)).isInSync, false);
  }
});

function withContract(version: string): string {
  return BASE.replace("talos:\n", `talos:\n  configContract: ${version}\n`);
}

Deno.test("a template's contract is written before a new cluster, exported, and removed with its field", async () => {
  const text = withContract("v1.12");
  const { changes } = await new TestState().plan(text);
  const pending = changes.map(({ resource }) => ({ ref: resource.metadata, draft: resource }));
  const [first] = inWriteOrder(pending.toReversed(), () => undefined);
  deepStrictEqual(first?.map(({ ref }) => ref.type), [ClusterConfigVersionContract.type]);
  const state = await synced(text);
  const { documents } = exportTemplate("c", await readExisting(state, { cluster: "c" }));
  match(writeTemplate(documents), /configContract: v1.12/);
  edit(state, ClusterConfigVersionContract, "c", { annotations: { [ANNOTATION_INACTIVE]: "" } });
  await state.sync(text);
  deepStrictEqual(stored(state, ClusterConfigVersionContract, "c").metadata.annotations, {});
  ok(lines(await state.sync(BASE)).includes("delete ClusterConfigVersionContract c"));
  // Another client's contract is no part of the template.
  state.put(
    draftOf(ClusterConfigVersionContract, newMetadata(ClusterConfigVersionContract, "c"), {
      spec: { version: "v1.12" },
    }),
  );
  deepStrictEqual(lines(await state.plan(BASE)), []);
  await rejects(load(withContract("1.12")), /configContract must be a version such as/);
  await rejects(load(withContract("v1.14")), /must not be newer than talos.version/);
});

Deno.test("a template locks and unlocks its cluster", async () => {
  const state = await synced(BASE);
  const steps = [["locked: true", true], ["", false], ["locked: true", true], [
    "locked: false",
    false,
  ]] as const;
  for (const [field, expected] of steps) {
    await state.sync(`${field}\n${BASE}`);
    strictEqual(
      ANNOTATION_CLUSTER_LOCKED in stored(state, Cluster, "c").metadata.annotations,
      expected,
      field,
    );
  }
});

Deno.test("a sync takes over a manifest that omnictl 1.15 has named without its position", async () => {
  const state = await synced(BASE);
  for (const name of ["seed", "other"]) {
    const metadata = newMetadata(KubernetesManifestGroup, `cluster-c-${name}`);
    state.put(
      draftOf(KubernetesManifestGroup, metadata, {
        labels: { [LABEL_CLUSTER]: "c" },
        annotations: { name },
        spec: {},
      }),
    );
  }
  const manifest =
    "{name: seed, mode: one-time, inline: [{apiVersion: v1, kind: Namespace, metadata: {name: a}}]}";
  deepStrictEqual(
    lines(await state.plan(`${CLUSTER}  manifests: [${manifest}]\n${CONTROL_PLANE}${WORKERS}`)),
    [
      "create KubernetesManifestGroup 200-cluster-c-seed",
      "delete KubernetesManifestGroup cluster-c-seed",
    ],
  );
});
