// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, match, notDeepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { readNodeWorkloads } from "../../adapters/kubernetes/node_workloads.ts";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import type { MachineEvidence, TalosOutcomes } from "../../talos/outcomes.ts";
import type { Evidence, Observation } from "../../controllers/safety/evidence/checks.ts";
import { baselineOf, withOutcomes } from "../../controllers/safety/evidence/outcomes.ts";
import { fakeComponents } from "../../controllers/safety/evidence/testing.ts";

/** How a machine differs from a healthy worker with one application and one DaemonSet. */
interface World {
  readonly talos?: Partial<MachineEvidence>;
  readonly outcomes?: Partial<TalosOutcomes>;
  readonly config?: string;
  readonly pressure?: readonly string[];
  readonly allocatable?: Tree;
  readonly pods?: readonly Tree[];
  readonly unscheduled?: readonly Tree[];
  readonly readyElsewhere?: number;
  readonly isApiDown?: boolean;
}

const at = (second: number): string => new Date(second * 1000).toISOString();
const READY = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
const CRASHING = {
  phase: "Running",
  containerStatuses: [{ state: { waiting: { reason: "CrashLoopBackOff" } } }],
};

function pod(kind: string, name: string, status: Tree, revision: string): Tree {
  const ownerReferences = [{ kind, name, controller: true }];
  const labels = { "controller-revision-hash": revision };
  return {
    metadata: { namespace: "ns", name, uid: name + revision, labels, ownerReferences },
    spec: { nodeName: "node" },
    status,
  };
}

const cni = (status: Tree = READY, revision = "1"): Tree =>
  pod("DaemonSet", "cni", status, revision);
const app = (status: Tree = READY, revision = "1"): Tree =>
  pod("ReplicaSet", "app", status, revision);
const failed = (reason: string, message = ""): Tree => ({ phase: "Failed", reason, message });
const failing = (...names: string[]): World => ({
  outcomes: { controllers: names.map((name) => ({ name, untilMs: Infinity })) },
});

function kubeletWith(rendered: Tree): World {
  return { talos: { kubeletSpec: { createdMs: 1, updatedMs: 1, unrendered: [], rendered } } };
}

function pendingFor(node: string): Tree {
  const nodeSelectorTerms = [{ matchFields: [{ key: "metadata.name", values: [node] }] }];
  return {
    ...cni({ phase: "Pending", conditions: [{ type: "PodScheduled", reason: "Unschedulable" }] }),
    spec: {
      affinity: {
        nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } },
      },
    },
  };
}

async function evidenceOf(world: World, daemonSets: readonly string[]): Promise<Evidence> {
  const { pods = [cni(), app()], unscheduled, pressure = [], readyElsewhere = 2, allocatable } =
    world;
  const find = (path: string): Promise<Tree> =>
    Promise.resolve(
      path.endsWith("/ns/daemonsets/cni")
        ? { status: { desiredNumberScheduled: 3, numberReady: readyElsewhere } }
        : { items: path.endsWith("node") ? pods : unscheduled },
    );
  const workloads = await readNodeWorkloads(find, {
    metadata: { name: "node", labels: { zone: "a" } },
    spec: { taints: [{ key: "gpu", effect: "NoSchedule" }] },
    status: {
      allocatable,
      conditions: ["Ready", ...pressure].map((type) => ({ type, status: "True" })),
    },
  }, daemonSets);
  const outcomes = {
    diagnostics: [],
    controllers: [],
    nodeSettings: [],
    staleAddresses: [],
    ...world.outcomes,
  };
  return {
    isControlPlane: false,
    live: undefined,
    config: world.config,
    components: { ...fakeComponents(false), registersNode: true, outcomes, ...world.talos },
    node: world.isApiDown
      ? "no answer"
      : { ready: "True", reason: "", renewTime: at(1_000), pods: {}, workloads },
  };
}

async function compare(before: World, after: World): Promise<Observation> {
  const baseline = baselineOf(await evidenceOf(before, []));
  ok(baseline);
  return withOutcomes(
    { findings: [], instances: {}, heartbeat: "" },
    await evidenceOf(after, baseline.daemonSets),
    baseline,
  );
}

/** The findings, with "?" before an inconclusive one. */
async function found(before: World, after: World): Promise<string> {
  const { findings } = await compare(before, after);
  return findings.map(({ message, isInconclusive }) => (isInconclusive ? "?" : "") + message).join(
    "; ",
  );
}

Deno.test("each fault is found when it is new, and tolerated when it existed before", async () => {
  const staticPods = fakeComponents(true).staticPods.map((each) => ({
    ...each,
    missingFlags: ["x"],
  }));
  const cases: readonly (readonly [World, RegExp])[] = [
    [{ talos: { nodename: "other" } }, /^the node name has changed from "node" to "other"/],
    [{ talos: { staticPods } }, /^Talos cannot render kube-apiserver with --x$/],
    [{ outcomes: { staleAddresses: ["10.5.0.2"] } }, /^no address matches/],
    [
      { outcomes: { nodeSettings: ["label zone=b"] } },
      /^the Node lacks the configured label zone$/,
    ],
    [{ outcomes: { nodeSettings: ["taint gpu=:NoExecute"] } }, /taint gpu$/],
    [
      { outcomes: { diagnostics: [{ id: "csr", message: "pending" }] } },
      /^Talos reports csr: pending$/,
    ],
    [failing("a"), /^the Talos controller a fails$/],
    [
      { pressure: ["DiskPressure"], pods: [app(failed("Evicted"))] },
      /^the Node has DiskPressure; .* evicted pod ns\/app$/,
    ],
    [
      { ...kubeletWith({ a: 1 }), pods: [app(failed("AnyReason"))] },
      /^the kubelet has rejected pod ns\/app \(AnyReason\)$/,
    ],
    [{ pods: [cni(CRASHING)] }, /^the pod of DaemonSet ns\/cni is not ready \(CrashLoopBackOff\)$/],
    [{ pods: [app(CRASHING)] }, /^pod ns\/app is not ready \(CrashLoopBackOff\)$/],
    [{ pods: [], unscheduled: [pendingFor("node")] }, /^the pod .* \(Unschedulable\)$/],
  ];
  for (const [world, message] of cases) {
    match(await found({}, world), message);
    strictEqual(await found(world, world), "");
  }
});

Deno.test("an earlier fault excuses no other fault of the same check", async () => {
  strictEqual(await found(failing("a"), failing("a", "b")), "the Talos controller b fails");
});

Deno.test("what applications and operators do stops nothing", async () => {
  const exited = {
    phase: "Failed",
    containerStatuses: [{ state: { terminated: { reason: "Error" } } }],
  };
  const cases: Readonly<Record<string, World>> = {
    "a redeployed DaemonSet": { pods: [cni(CRASHING, "2")] },
    "a DaemonSet that has left the node": { pods: [], unscheduled: [pendingFor("other")] },
    "a redeployed application": { pods: [app(CRASHING, "2")] },
    "a failed Job": { pods: [app(exited)] },
    "a pod over its own limit": { pods: [app(failed("Evicted"))] },
    "a shutdown": { pods: [app(failed("Terminated"))] },
    "a new pod on a full node": {
      ...kubeletWith({ a: 1 }),
      pods: [app(failed("OutOfpods"), "2")],
    },
    "applied labels and taints": {
      outcomes: { nodeSettings: ["label zone=a", "taint gpu=:NoSchedule"] },
    },
    "a recovered controller": { outcomes: { controllers: [{ name: "a", untilMs: 999_000 }] } },
    "a requested name": { talos: { nodename: "b" }, config: "machine: {network: {hostname: b}}" },
  };
  for (const [name, world] of Object.entries(cases)) {
    strictEqual(await found(kubeletWith({ a: 1 }), world), "", name);
  }
});

Deno.test("a rejected pod counts if it was starting before, or replaces a pod of the node", async () => {
  const rejecting = (...pods: Tree[]): World => ({ ...kubeletWith({ a: 1 }), pods });
  const [first, second] = [app(failed("OutOfpods")), app(failed("OutOfpods"), "2")];
  match(await found({ pods: [app({ phase: "Pending" })] }, rejecting(first)), /rejected/);
  match(await found({}, rejecting(second)), /rejected/);
  strictEqual(await found({ pods: [cni()] }, rejecting(second)), "", "a new application");
  const rejectedBefore = { pods: [first, app(READY, "3")] };
  strictEqual(await found(rejectedBefore, rejecting(first, second)), "", "a failing application");
});

Deno.test("a rejected pod no longer counts after a revert or a fix", async () => {
  const pods = [app(failed("SysctlForbidden"))];
  strictEqual(
    await found(kubeletWith({ a: 1, b: 2 }), { ...kubeletWith({ b: 2, a: 1 }), pods }),
    "",
  );
  strictEqual(await found({}, { ...kubeletWith({}), pods: [...pods, app(READY, "2")] }), "");
  const sizes = [["pods", 2, "2", "1k"], ["cpu", 50, "50m", "2"], [
    "memory",
    2048,
    "2Ki",
    "1Gi",
  ]] as const;
  for (const [name, capacity, same, larger] of sizes) {
    const message =
      `Pod was rejected: Node didn't have enough resource: ${name}, requested: 1, used: 2, capacity: ${capacity}`;
    const rejected = { pods: [app(failed(`OutOf${name}`, message))] };
    match(await found({}, { ...rejected, allocatable: { [name]: same } }), /rejected/);
    strictEqual(await found({}, { ...rejected, allocatable: { [name]: larger } }), "");
  }
});

Deno.test("a DaemonSet's pod is not healthy between two crashes", async () => {
  const lastState = { terminated: { reason: "Error", startedAt: at(900), finishedAt: at(930) } };
  const containerStatuses = [{
    restartCount: 5,
    lastState,
    state: { running: { startedAt: at(990) } },
  }];
  const between = { pods: [cni({ ...READY, containerStatuses })] };
  strictEqual(await found(between, { pods: [cni(CRASHING)] }), "");
  notDeepStrictEqual((await compare({}, between)).instances, (await compare({}, {})).instances);
});

Deno.test("a failed call or an outage elsewhere is neither a pass nor a fault", async () => {
  const outages: World[] = [{ isApiDown: true }, { outcomes: { controllers: "timeout" } }, {
    pods: [cni(CRASHING)],
    readyElsewhere: 0,
  }];
  for (const world of outages) {
    const { findings } = await compare({}, world);
    deepStrictEqual(new Set(findings.map(({ isInconclusive }) => isInconclusive)), new Set([true]));
  }
  strictEqual(await found({ isApiDown: true }, { pressure: ["DiskPressure"] }), "");
});
