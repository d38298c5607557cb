// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACES,
  LABEL_MACHINE_REQUEST_SET,
} from "../../../resources/labels.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { CLUSTER, CONTROL_PLANE, MACHINE, SET, WORKER } from "../../api/testing_rules.ts";
import { put } from "../../changes/testing.ts";
import { startOperations } from "./testing_run.ts";

type Site = Awaited<ReturnType<typeof startOperations>>;

const SPEC = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };
const node = (set: string, annotations = {}) =>
  put(MachineSetNode, MACHINE, { spec: {}, labels: { ...WORKER, [SET]: set }, annotations });
const holdSlot = ({ state }: Site) =>
  putResource(state, MachineSetSlots, { id: "a-old", spec: { slots: [{ machine: MACHINE }] } });

async function start(): Promise<Site> {
  const site = await startOperations();
  const refusal = await site.apply(
    put(MachineClass, "any", { spec: { matchLabels: ["a"] } }),
    ...["a", "b"].map((id) => put(Cluster, id, { spec: SPEC })),
    ...["a-old", "a-new"].map((id) => put(MachineSet, id, { spec: {}, labels: WORKER })),
    put(MachineSet, "a-pool", { spec: { machineAllocation: { name: "any" } }, labels: WORKER }),
    put(MachineSet, "a-control-planes", { spec: {}, labels: CONTROL_PLANE }),
    put(MachineSet, "b-workers", { spec: {}, labels: { ...WORKER, [CLUSTER]: "b" } }),
    node("a-old"),
  );
  strictEqual(refusal, "");
  return site;
}

Deno.test("a move keeps the MachineSetNode, and its plan has no wipe and no installation", async () => {
  await using site = await start();
  const value = { cluster: "a", set: "gpu", move: [MACHINE.toUpperCase()], createSet: true };
  const { plan } = await site.run({ operation: { case: "scale", value } });
  deepStrictEqual(plan?.resources.map(({ outcome }) => outcome), ["created", "updated"]);
  deepStrictEqual(plan.preview?.actions.map(({ text }) => text), [
    "Moves 1 machine to the new machine set a-gpu, without a wipe.",
  ]);
  strictEqual(peekResource(site.state, MachineSetNode, MACHINE)?.metadata.labels[SET], "a-gpu");
});

Deno.test("a move shares its commit with the patches that follow the machine", async () => {
  await using site = await start();
  const patch = (set: string) =>
    put(ConfigPatch, "p", {
      spec: { data: "machine: {}" },
      labels: { [CLUSTER]: "a", [SET]: set },
    });
  strictEqual(await site.apply(patch("a-old")), "");
  strictEqual(await site.apply(patch("a-new"), node("a-new")), "");
  strictEqual(site.commits.at(-1), 2);
});

Deno.test("a worker moves only to a worker set of its cluster that has no class", async () => {
  await using site = await start();
  match(await site.apply(node("a-none")), /a machine set that exists/);
  match(await site.apply(node("a-pool")), /come from class any/);
  match(await site.apply(node("a-control-planes")), /same role label/);
  match(await site.apply(node("b-workers")), /same cluster/);
});

const BLOCKERS: Readonly<Record<string, (site: Site) => Promise<unknown>>> = {
  "it is locked": (site) => site.apply(node("a-old", { [ANNOTATION_MACHINE_LOCKED]: "" })),
  'cluster "a" is locked': (site) =>
    site.apply(put(Cluster, "a", { spec: SPEC, annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } })),
  "it is part of a replacement": (site) =>
    site.apply(node("a-old", { [ANNOTATION_REPLACES]: "x" })),
  "it is being removed": ({ state }) => state.teardown(refOf(MachineSet, "a-old")),
  "a provider has made it": ({ state }) =>
    putResource(state, MachineStatus, {
      id: MACHINE,
      spec: {},
      labels: { [LABEL_MACHINE_REQUEST_SET]: "a-old" },
    }),
  "a rollout is changing it": holdSlot,
};

for (const [text, arrange] of Object.entries(BLOCKERS)) {
  Deno.test(`a worker does not move while ${text}`, async () => {
    await using site = await start();
    await arrange(site);
    match(await site.apply(node("a-new")), new RegExp(`cannot move to another set: ${text}`));
  });
}

Deno.test("a worker that has failed its health gate may move, although it holds a slot", async () => {
  await using site = await start();
  await holdSlot(site);
  await putResource(site.state, HealthGateFailure, { id: MACHINE, spec: {} });
  strictEqual(await site.apply(node("a-new")), "");
});

const WAITS: Readonly<Record<string, (site: Site) => Promise<unknown>>> = {
  "its slot": ({ state }) =>
    putResource(state, MachineSetSlots, {
      id: "a-old",
      spec: { slots: [{ machine: MACHINE }], reason: "waiting for a rollout slot" },
    }),
  "its result as the canary": ({ state }) =>
    putResource(state, ConfigVerification, {
      id: "next",
      spec: { canary: MACHINE },
      labels: WORKER,
    }),
};

for (const [text, arrange] of Object.entries(WAITS)) {
  Deno.test(`a failed worker does not move while another machine waits for ${text}`, async () => {
    await using site = await start();
    await holdSlot(site);
    await putResource(site.state, HealthGateFailure, { id: MACHINE, spec: {} });
    await arrange(site);
    match(await site.apply(node("a-new")), /another machine would get that change/);
  });
}

Deno.test("a move shares its commit with the new size of the set that the worker leaves", async () => {
  await using site = await start();
  const sized = (machineCount: number) =>
    put(MachineSet, "a-old", {
      spec: { machineAllocation: { name: "any", machineCount } },
      labels: WORKER,
    });
  strictEqual(await site.apply(sized(2)), "");
  site.commits.length = 0;
  strictEqual(await site.apply(node("a-new"), sized(1)), "");
  deepStrictEqual(site.commits, [2]);
});
