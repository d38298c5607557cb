// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// The outcome checks of node "a", from the API's objects to the findings.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { findLastingFault, trackFaults } from "../../controllers/safety/evidence/lasting_faults.ts";
import { readNodeWorkloads } from "../../adapters/kubernetes/node_workloads.ts";
import { type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import {
  collectEvidence,
  type EvidencePorts,
  type Subject,
} from "../../controllers/safety/evidence/evidence.ts";
import { baselineOf, withOutcomes } from "../../controllers/safety/evidence/outcomes.ts";
import { readSharedPlacement } from "../../controllers/safety/evidence/shared_placement.ts";
import { fakeComponents, liveStatus } from "../../controllers/safety/evidence/testing.ts";
import { at, type NodeFields, nodeOf, type PodFields, podOf } from "./workloads.ts";
import { isRevisionOf } from "../../controllers/safety/evidence/workloads.ts";

interface World {
  readonly a?: NodeFields;
  readonly b?: NodeFields;
  readonly pods?: readonly Tree[];
  readonly readyReplicas?: number;
  readonly cannotList?: boolean;
  readonly isControlPlane?: boolean;
  readonly acceptsMisfits?: boolean;
}

const TAINTED = { taints: [{ key: "gpu", value: "secret", effect: "NoSchedule" }] };
const UNREADY = { conditions: [] };
const CRASHING = {
  ...UNREADY,
  containerStatuses: [{ state: { waiting: { reason: "CrashLoopBackOff" } } }],
};
const web = (fields: PodFields = {}): Tree[] => [podOf("one", "a", fields), podOf("two", "b")];
const sized = (memory: string): NodeFields => ({ allocatable: { memory } });

async function evidenceOf(world: World, baseline: Subject["baseline"]) {
  const { pods = web(), readyReplicas = 1, isControlPlane = false } = world;
  const [a, b] = [nodeOf("a", world.a), nodeOf("b", world.b)];
  const items = pods.filter((pod) => valueAt(pod, "spec", "nodeName") === "a");
  const find = (path: string) =>
    Promise.resolve(
      path.endsWith("/shop/replicasets/web-1")
        ? { status: { replicas: 5, readyReplicas } }
        : { items: path.includes("/namespaces/shop/pods") ? pods : items },
    );
  const outcomes = { diagnostics: [], controllers: [], nodeSettings: [], staleAddresses: [] };
  const components = { ...fakeComponents(false), nodename: "a", registersNode: true, outcomes };
  const ports: EvidencePorts = {
    clock: { nowMs: () => 0 },
    talos: {
      readComponents: () => Promise.resolve(components),
      etcdStatus: () => Promise.reject(),
    },
    kubernetes: {
      health: () => Promise.reject(),
      list: (_target, path) =>
        world.cannotList
          ? Promise.reject(new CodedError("unavailable", "no answer"))
          : Promise.resolve(path.endsWith("nodes") ? [a, b] : pods),
      readNodeEvidence: async (_target, { daemonSets = [], applications }) => ({
        ...{ ready: "True", reason: "", renewTime: at(1_000), pods: {} },
        workloads: await readNodeWorkloads(find, a, daemonSets, applications),
      }),
    },
  };
  const evidence = await collectEvidence(ports, {
    ...{ isControlPlane: false, live: liveStatus(true), maxAgeMs: 0, baseline },
    target: { machineId: "a", address: "", boot: "" },
    cluster: { cluster: "c" } as KubernetesTarget,
  }, new AbortController().signal);
  const { acceptsMisfits = false } = world;
  return { ...evidence, isControlPlane, acceptsMisfits };
}

/** The findings, with "?" before an inconclusive one. */
async function found(before: World, after: World): Promise<string> {
  const baseline = baselineOf(await evidenceOf(before, "new"));
  ok(baseline);
  ok(!JSON.stringify(baseline).includes("secret"));
  const observation = { findings: [], instances: {}, heartbeat: "" };
  return withOutcomes(observation, await evidenceOf(after, baseline), baseline).findings
    .map(({ message, isInconclusive }) => (isInconclusive ? "?" : "") + message).join("; ");
}

Deno.test("a workload that the change leaves no room is a fault", async () => {
  const selective = [podOf("one", "a", { spec: { nodeSelector: { disk: "ssd" } } })];
  const pending = podOf("new", "", { createdAt: 1_010, status: { phase: "Pending" } });
  const cases: readonly (readonly [World, World, string])[] = [
    [{ b: TAINTED }, { a: TAINTED }, "fits on no node (untolerated taint gpu:NoSchedule)"],
    [
      { b: TAINTED },
      { a: { ...TAINTED, unschedulable: true }, pods: [pending] },
      "fits on no node (untolerated taint gpu:NoSchedule)",
    ],
    [
      { b: { labels: {} }, pods: selective },
      { a: { labels: {} } },
      "fits on no node (node selector or affinity does not match)",
    ],
    [
      { b: sized("1500Mi") },
      { a: sized("1500Mi") },
      "has no room for the additional pod of a rolling update (insufficient memory)",
    ],
    [{}, { a: sized("900Mi") }, "no longer fits on its node (insufficient memory)"],
    [
      {},
      { a: sized("900Mi"), pods: [podOf("moved", "b", { createdAt: 1_010 })] },
      "no longer fits on its node (insufficient memory)",
    ],
  ];
  for (const [before, change, message] of cases) {
    const after = { ...before, ...change };
    strictEqual(await found(before, after), `Deployment shop/web ${message}`);
    strictEqual(await found(after, after), "", "it had no room before");
    strictEqual(await found({ ...before, acceptsMisfits: true }, after), "");
  }
});

Deno.test("a deliberate change of one node, and what applications do, stop nothing", async () => {
  const many = [1, 2, 3, 4].map((n) => podOf(`${n}`, n > 2 ? "b" : "a", { createdAt: 1_010 }));
  const cases: Readonly<Record<string, World>> = {
    "a taint": { a: TAINTED },
    "a taint beside a cordoned node": { a: TAINTED, b: { unschedulable: true } },
    "a removed label": { a: { labels: {} } },
    "a small reservation": { a: sized("3900Mi") },
    "a full cluster": { a: sized("3900Mi"), b: sized("3900Mi"), pods: [...web(), ...many] },
    "a redeployment": {
      a: sized("3Gi"),
      pods: [podOf("new", "a", { owner: "web-2", memory: "4Gi", status: CRASHING })],
    },
    "a deleted application": { a: TAINTED, b: TAINTED, pods: [] },
    "an eviction": { pods: [podOf("two", "b")] },
    "a further replica": { pods: [...web(), podOf("new", "a", { status: CRASHING })] },
    "a slow replacement": { pods: [podOf("new", "a", { createdAt: 900, status: UNREADY })] },
    "a cordon": { a: { unschedulable: true }, pods: web({ status: UNREADY }) },
  };
  for (const [name, world] of Object.entries(cases)) strictEqual(await found({}, world), "", name);
  const job = (status: Tree): World => ({ pods: [podOf("job", "a", { kind: "Job", status })] });
  strictEqual(await found(job({}), { ...job(UNREADY), a: TAINTED, b: TAINTED }), "");
});

Deno.test("an application that worked on the node must be ready again", async () => {
  const [unready, crashing] = [UNREADY, CRASHING].map((status) => ({ pods: web({ status }) }));
  ok(unready && crashing);
  strictEqual(await found({}, unready), "pod shop/one is not ready");
  strictEqual(await found({}, crashing), "pod shop/one is not ready (CrashLoopBackOff)");
  for (
    const fields of [{ createdAt: 990, status: CRASHING }, { createdAt: 600, status: UNREADY }]
  ) {
    match(await found({}, { pods: [podOf("new", "a", fields)] }), /^\?pod shop\/new is not ready/);
  }
  strictEqual(await found(unready, crashing), "", "it was failing");
  strictEqual(await found({ pods: web({ createdAt: 990 }) }, crashing), "", "it had just started");
  const containerStatuses = [{ lastState: { terminated: { finishedAt: at(950) } } }];
  strictEqual(await found({ pods: web({ status: { containerStatuses } }) }, crashing), "");
  const conditions = [{ type: "Ready", status: "False", lastTransitionTime: at(950) }];
  const client = web({ status: { ...CRASHING, conditions } });
  strictEqual(await found({}, { pods: client, isControlPlane: true }), "");
});

Deno.test("a failing readiness probe has a minute only while other replicas are ready", async () => {
  const baseline = baselineOf(await evidenceOf({}, "new"));
  ok(baseline);
  const secondsOf = async (world: World): Promise<number> => {
    const observation = { findings: [], instances: {}, heartbeat: "" };
    const { findings } = withOutcomes(observation, await evidenceOf(world, baseline), baseline);
    let [faults, second] = [trackFaults(new Map(), findings, {}, 0), 0];
    while (second < 300 && !findLastingFault(faults, false)) {
      faults = trackFaults(faults, findings, {}, 1_000 * ++second);
    }
    return second;
  };
  const all = [1, 2, 3, 4].map((n) => podOf(`${n}`, "a", { status: UNREADY }));
  strictEqual(await secondsOf({ pods: web({ status: UNREADY }) }), 60);
  strictEqual(await secondsOf({ pods: web({ status: CRASHING }) }), 30);
  strictEqual(
    await secondsOf({ pods: [...web({ status: UNREADY }), ...all], readyReplicas: 0 }),
    30,
  );
});

Deno.test("a former leader may return as an unready standby, if another replica has taken over", async () => {
  const beside = (status: Tree, readyAt: number, readyReplicas = 1, readyBefore = 1) => {
    const conditions = [{ type: "Ready", status: "True", lastTransitionTime: at(readyAt) }];
    const pods = [podOf("one", "a", { status }), podOf("two", "b", { status: { conditions } })];
    return found({ readyReplicas: readyBefore }, { pods, readyReplicas });
  };
  strictEqual(await beside(UNREADY, 1_010), "");
  match(await beside(UNREADY, 990), /^pod/, "the other replica was ready before");
  match(await beside(UNREADY, 1_010, 2), /^pod/, "several replicas are ready at once");
  match(await beside(UNREADY, 1_010, 1, 2), /^pod/, "the other replica has only flapped");
  match(await beside(CRASHING, 1_010), /^pod/);
  const containerStatuses = [{ lastState: { terminated: { finishedAt: at(1_100) } } }];
  match(await beside({ ...UNREADY, containerStatuses }, 1_010), /^pod/, "it keeps exiting");
});

Deno.test("an outage elsewhere is no fault, and an unchanged node costs no list of all pods", async () => {
  match(await found({}, { pods: web({ status: UNREADY }), readyReplicas: 0 }), /^\?.*other nodes$/);
  match(await found({}, { a: TAINTED, cannotList: true }), /^\?the room .* no answer$/);
  strictEqual(await found({}, { a: { labels: { disk: "ssd", rack: "1" } }, cannotList: true }), "");
});

Deno.test("an exemption covers the revisions of exactly that workload", () => {
  const revisions = [
    "shop/web-5d9c/",
    "shop/web/web-7f",
    "shop/web-api-5d9c/",
    "shop/web-db/web-db-7f",
    "lab/web-5d9c/",
  ];
  deepStrictEqual(
    revisions.filter((each) => isRevisionOf(each, ["shop/web"])),
    revisions.slice(0, 2),
  );
});

Deno.test("a pod that awaits a rare probe after a restart of the kubelet has not failed", async () => {
  const unready = (second: number, container: Tree, kind = "ReplicaSet") => {
    const conditions = [{ type: "Ready", status: "False", lastTransitionTime: at(second) }];
    return found({ pods: web({ kind }) }, {
      pods: web({ kind, container, status: { conditions } }),
    });
  };
  const rare = { readinessProbe: { periodSeconds: 30, successThreshold: 2 } };
  match(await unready(950, rare), /^\?pod shop\/one is not ready$/);
  match(await unready(950, rare, "DaemonSet"), /^\?the pod of DaemonSet/);
  match(await unready(950, { startupProbe: { periodSeconds: 60 } }), /^\?/);
  match(await unready(930, rare), /^pod/);
  match(await unready(999, { readinessProbe: { periodSeconds: 10 } }), /^pod/);
});

Deno.test("the machines of a wave share one list of all pods, and outlive its first caller", async () => {
  let lists = 0;
  const list: EvidencePorts["kubernetes"]["list"] = async (_target, path, options) => {
    if (path.endsWith("pods")) lists++;
    await Promise.resolve();
    options?.signal?.throwIfAborted();
    return [];
  };
  const ports = { kubernetes: { list }, clock: { nowMs: () => 0 } };
  const read = (signal = new AbortController().signal) =>
    readSharedPlacement(ports, { cluster: "c" } as KubernetesTarget, signal);
  const empty = { nodes: [], pods: [], templates: [], withoutSurge: new Set() };
  deepStrictEqual(await Promise.all([read(), read(), read()]), [empty, empty, empty]);
  strictEqual(lists, 1);
  const first = new AbortController();
  const readings = Promise.all([read(first.signal), read(), read()]);
  first.abort();
  deepStrictEqual(await readings, ["listing the pods takes too long", empty, empty]);
  strictEqual(lists, 2);
});
