// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  ClusterStatusSpec_Phase as Phase,
  MachineSetPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { EtcdDatabaseStatus } from "../../resources/cluster/etcd_database.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_NODE_NAME,
} from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { type ClusterStatusFacts, planClusterStatus } from "./cluster_status.ts";
import { planMachineSetStatus } from "./machine_set_status.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";

const SET = fakeResource(MachineSet, "s", {});
const GOING = { phase: "tearingDown" } as const;
const NONE: ReadonlySet<string> = new Set();

function node(id: string, metadata = {}) {
  return fakeResource(MachineSetNode, id, {}, metadata);
}

function machine(id: string, spec: object = {}, { wasReady = true, name = id } = {}) {
  const running = { stage: Stage.RUNNING, ready: true, configUpToDate: true };
  return fakeResource(ClusterMachineStatus, id, { ...running, ...spec }, {
    labels: { [LABEL_CONNECTED]: "", [LABEL_CONTROL_PLANE_ROLE]: "", [LABEL_NODE_NAME]: name },
    annotations: wasReady ? { [ANNOTATION_WAS_READY]: "" } : {},
  });
}

type Machine = ReturnType<typeof machine>;

function specOf(nodes: ReturnType<typeof node>[], machines: Machine[], others: Machine[] = []) {
  const clusterMachines = [...machines, ...others];
  const plan = planMachineSetStatus(SET, { nodes, machines, clusterMachines, lockedUpdates: NONE });
  if (plan.kind !== "write") throw new Error(`Unexpected ${plan.kind}`);
  return plan.spec;
}

function setOf(nodes: ReturnType<typeof node>[], machines: Machine[]) {
  const { phase, ready } = specOf(nodes, machines);
  return { phase, ready };
}

Deno.test("planMachineSetStatus() reports the phase of a set", () => {
  const { Running, ScalingUp, ScalingDown, Reconfiguring, Failed } = MachineSetPhase;
  const cases: readonly (readonly [string, Machine[], MachineSetPhase, boolean])[] = [
    ["all run", [machine("a"), machine("b")], Running, true],
    ["one is missing", [machine("a")], ScalingUp, false],
    [
      "one installs",
      [machine("a"), machine("b", { stage: Stage.INSTALLING, ready: false }, { wasReady: false })],
      ScalingUp,
      false,
    ],
    [
      "one has never been ready",
      [machine("a"), machine("b", { ready: false }, { wasReady: false })],
      ScalingUp,
      false,
    ],
    [
      "one reboots",
      [machine("a"), machine("b", { stage: Stage.REBOOTING, ready: false })],
      Running,
      false,
    ],
    [
      "one has an old configuration",
      [machine("a"), machine("b", { configUpToDate: false })],
      Reconfiguring,
      false,
    ],
    ["one refuses its own", [machine("a"), machine("b", { lastConfigError: "x" })], Failed, false],
    [
      "one more is leaving",
      [machine("a"), machine("b"), machine("c", { isRemoved: true })],
      ScalingDown,
      false,
    ],
  ];
  for (const [name, machines, phase, ready] of cases) {
    deepStrictEqual(setOf([node("a"), node("b")], machines), { phase, ready }, name);
  }
});

Deno.test("planMachineSetStatus() counts changes blocked by a lock, and stays in phase Running", () => {
  const machines = [machine("a"), machine("b", { configUpToDate: false })];
  const plan = planMachineSetStatus(SET, {
    nodes: [node("a"), node("b")],
    machines,
    clusterMachines: machines,
    lockedUpdates: new Set(["b"]),
  });
  const { lockedUpdates, phase, ready } = plan.kind === "write" ? plan.spec : {};
  deepStrictEqual([lockedUpdates, phase, ready], [1, MachineSetPhase.Running, true]);
});

Deno.test("planMachineSetStatus() is not ready before the last machine has passed its gate", () => {
  const machines = [machine("a")];
  const facts = { nodes: [node("a")], machines, clusterMachines: machines, lockedUpdates: NONE };
  const plan = planMachineSetStatus(SET, { ...facts, isGated: true });
  const { phase, ready } = plan.kind === "write" ? plan.spec : {};
  deepStrictEqual([phase, ready], [MachineSetPhase.Reconfiguring, false]);
});

Deno.test("planMachineSetStatus() accepts an empty set only for workers", () => {
  const labels = { [LABEL_CONTROL_PLANE_ROLE]: "" };
  const facts = { nodes: [], machines: [], clusterMachines: [], lockedUpdates: NONE };
  const readyOf = (set: typeof SET) => {
    const plan = planMachineSetStatus(set, facts);
    return plan.kind === "write" && plan.spec.ready;
  };
  strictEqual(readyOf(SET), true);
  strictEqual(readyOf(fakeResource(MachineSet, "c", {}, { labels })), false);
});

Deno.test("planMachineSetStatus() reports duplicate hostnames, also across sets of the cluster", () => {
  const nodes = [node("a"), node("b")];
  const error = '2 machines are named "worker" and only one of them can be a node: ';
  const [a, b] = ["a", "b"].map((id) => machine(id, {}, { name: "Worker" }));
  const { phase, ready, error: said = "" } = specOf(nodes, [a, b].filter((m) => m !== undefined));
  deepStrictEqual([phase, ready], [MachineSetPhase.Failed, false]);
  strictEqual(said.startsWith(`${error}a, b`), true);
  const other = machine("c", {}, { name: "a" });
  strictEqual(specOf(nodes, [machine("a"), machine("b")], [other]).ready, false);
  // Duplicates that involve only other sets are reported by those sets.
  const others = [machine("c", {}, { name: "x" }), machine("d", {}, { name: "x" })];
  strictEqual(specOf(nodes, [machine("a"), machine("b")], others).ready, true);
});

Deno.test("planMachineSetStatus() deletes the nodes of a deleted set, then its status", () => {
  const set = fakeResource(MachineSet, "s", {}, GOING);
  const none = { machines: [], clusterMachines: [], lockedUpdates: NONE };
  const facts = { nodes: [node("a"), node("b", GOING)], ...none };
  const plan = planMachineSetStatus(set, facts);
  strictEqual(plan.kind, "write");
  if (plan.kind !== "write") return;
  deepStrictEqual(plan.action, { ids: ["a"] });
  deepStrictEqual(plan.waiting, ClusterReason.DeletingDependents("machines a, b"));
  const waiting = planMachineSetStatus(set, { nodes: [node("b", GOING)], ...none });
  strictEqual(waiting.kind === "write" && waiting.action, undefined);
  strictEqual(planMachineSetStatus(set, { nodes: [], ...none }).kind, "destroy");
});

function setStatus(phase: MachineSetPhase, ready: boolean) {
  return fakeResource(MachineSetStatus, "s", {
    phase,
    ready,
    machines: { total: 1, healthy: 1, connected: 1, requested: 1 },
  }, { labels: { [LABEL_CONTROL_PLANE_ROLE]: "" } });
}

const RUNNING: ClusterStatusFacts = {
  taint: undefined,
  running: { talos: [], kubernetes: [] },
  sets: [SET],
  setStatuses: [setStatus(MachineSetPhase.Running, true)],
  machines: [machine("a")],
  parts: [],
  balancer: fakeResource(LoadBalancerStatus, "c", { healthy: true }),
  configVersion: undefined,
};

function clusterOf(facts: Partial<ClusterStatusFacts>) {
  const plan = planClusterStatus(fakeResource(Cluster, "c", {}), { ...RUNNING, ...facts });
  if (plan.kind !== "write") throw new Error(`Unexpected ${plan.kind}`);
  const { phase, ready, kubernetesAPIReady, controlplaneReady } = plan.spec;
  return { phase, ready, kubernetesAPIReady, controlplaneReady };
}

Deno.test("planClusterStatus() is ready only when everything is", () => {
  deepStrictEqual(clusterOf({}), {
    phase: Phase.RUNNING,
    ready: true,
    kubernetesAPIReady: true,
    controlplaneReady: true,
  });
  const balancer = fakeResource(LoadBalancerStatus, "c", { healthy: false });
  deepStrictEqual(clusterOf({ balancer }).ready, false);
  const etcd = fakeResource(EtcdDatabaseStatus, "c", { alarms: [{ type: "NOSPACE" }] });
  deepStrictEqual(clusterOf({ etcd }).ready, false);
  const unready = [setStatus(MachineSetPhase.Running, false)];
  deepStrictEqual(clusterOf({ setStatuses: unready }).ready, false);
  const scaling = [setStatus(MachineSetPhase.ScalingUp, false)];
  deepStrictEqual(clusterOf({ setStatuses: scaling }).phase, Phase.SCALING_UP);
  deepStrictEqual(clusterOf({ machines: [], setStatuses: [] }).phase, Phase.SCALING_UP);
  // A cluster that has never been ready is not running, whatever its sets report.
  const failed = [setStatus(MachineSetPhase.Failed, false)];
  deepStrictEqual(clusterOf({ setStatuses: failed }).phase, Phase.RUNNING);
  const machines = [machine("a", { ready: false }, { wasReady: false })];
  deepStrictEqual(clusterOf({ machines, setStatuses: failed }).phase, Phase.SCALING_UP);
});

Deno.test("planClusterStatus() has the outgoing version of an upgrade and of a rollback", () => {
  const cluster = fakeResource(Cluster, "c", { talosVersion: "new" });
  const outgoing = [["old", "new"], ["new", "bad"], ["new", ""], []].map((talos) => {
    const plan = planClusterStatus(cluster, { ...RUNNING, running: { talos, kubernetes: [] } });
    return plan.kind === "write" && plan.spec.runningTalosVersion;
  });
  deepStrictEqual(outgoing, ["old", "bad", "", ""]);
});

Deno.test("planClusterStatus() deletes a cluster in order: sets, patches, then its status", () => {
  const cluster = fakeResource(Cluster, "c", {}, GOING);
  const patch = fakeResource(ConfigPatch, "p", {});
  const first = planClusterStatus(cluster, {
    ...RUNNING,
    parts: [{ type: ConfigPatch, left: [patch] }],
  });
  deepStrictEqual(first.kind === "write" && first.action, { type: MachineSet, ids: ["s"] });
  const second = planClusterStatus(cluster, {
    ...RUNNING,
    sets: [],
    parts: [{ type: ConfigPatch, left: [patch] }],
  });
  deepStrictEqual(second.kind === "write" && second.action, { type: ConfigPatch, ids: ["p"] });
  strictEqual(second.kind === "write" && second.spec.phase, Phase.DESTROYING);
  strictEqual(planClusterStatus(cluster, { ...RUNNING, sets: [] }).kind, "destroy");
});

Deno.test("planMachineSetStatus() is not ready with fewer machines than its class is asked for", () => {
  const set = fakeResource(MachineSet, "s", { machineAllocation: { name: "c", machineCount: 3 } });
  const machines = [machine("a")];
  const facts = { nodes: [node("a")], machines, clusterMachines: machines, lockedUpdates: NONE };
  const plan = planMachineSetStatus(set, facts);
  const spec = plan.kind === "write" ? plan.spec : undefined;
  deepStrictEqual([spec?.phase, spec?.ready, spec?.machines?.requested], [
    MachineSetPhase.ScalingUp,
    false,
    3,
  ]);
});

Deno.test("planMachineSetStatus() has one hash for the configurations that machines confirmed", () => {
  const hashOf = (...hashes: string[]) => {
    const applied = hashes.map((hash) =>
      fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: hash })
    );
    const plan = planMachineSetStatus(SET, {
      nodes: [],
      machines: [],
      clusterMachines: [],
      lockedUpdates: NONE,
      applied,
    });
    return plan.kind === "write" && plan.spec.configHash;
  };
  strictEqual(hashOf(""), "");
  strictEqual(hashOf("a", "b"), hashOf("b", "", "a"));
  strictEqual(new Set([hashOf("a"), hashOf("a", "b"), hashOf("a", "c")]).size, 3);
});
