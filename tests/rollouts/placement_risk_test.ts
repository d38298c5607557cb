// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import {
  readPlacementNode,
  readPlacementPod,
} from "../../adapters/kubernetes/placement_objects.ts";
import { findPlacementHold } from "../../controllers/safety/config_risk/placement_hold.ts";
import { schedulingChangeOf } from "../../controllers/safety/config_risk/scheduling.ts";
import { configOf } from "../../controllers/safety/config_risk/testing.ts";
import { planClusterRiskStatus } from "../../controllers/safety/risk/cluster_risk_status.ts";
import { findPlacementRisks } from "../../controllers/safety/risk/placement.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { nodeOf, podOf } from "./workloads.ts";
import { readPlacementWithStrategies } from "../../controllers/safety/evidence/shared_placement.ts";

const BEFORE = [
  "{machine: {nodeLabels: {disk: ssd}}, cluster: {allowSchedulingOnControlPlanes: true}}",
];
const TAINT = "machine: {nodeTaints: {gpu: 'a:NoSchedule'}}";
const kubelet = (fields: string): string => `machine: {kubelet: {${fields}}}`;
const SPEC = { nodeSelector: { disk: "ssd" } };
const WEB = ["a", "b"].map((node) => podOf(node, node, { spec: SPEC }));

/** Checks a patch for some of the nodes "a" and "b". */
function check(patch: string, changed: readonly string[] = ["a", "b"], pods: Tree[] = WEB) {
  const [before, after] = [configOf(BEFORE), configOf([...BEFORE, patch])];
  const change = schedulingChangeOf(before.scheduling, after.scheduling);
  const changes = changed.flatMap((node) => change ? { ...change, machine: node, node } : []);
  const risks = findPlacementRisks(changes, {
    nodes: ["a", "b"].map((name) => readPlacementNode(nodeOf(name))),
    pods: pods.map(readPlacementPod),
  });
  return { changes, risks, text: risks.map(({ risk }) => risk.reason.message).join() };
}

Deno.test("every setting that leaves a workload no node is a risk", () => {
  const cases = [
    [TAINT, /^after the change, Deployment shop\/web fits on no node \(untolerated taint gpu:/],
    ["cluster: {allowSchedulingOnControlPlanes: false}", /no node .*control-plane:NoSchedule/],
    ["machine: {nodeLabels: {disk: hdd}}", /no node \(node selector/],
    [kubelet("extraConfig: {systemReserved: {memory: 3700Mi}}"), /no node \(insufficient memory/],
    [
      kubelet("extraArgs: {kube-reserved: 'cpu=1, memory=3100Mi'}"),
      /no node \(insufficient memory/,
    ],
    [kubelet("extraConfig: {evictionHard: {memory.available: 80%}}"), /no node/],
    ["machine: {sysctls: {vm.nr_hugepages: '1600'}}", /no node/],
    [kubelet("extraConfig: {kubeReserved: {memory: 2500Mi}}"), /of a rolling update/],
    [kubelet("extraConfig: {maxPods: 1}"), /rolling update \(too many pods/],
  ] as const;
  for (const [patch, message] of cases) match(check(patch).text, message, patch);
  match(check(kubelet("extraConfig: {kubeReserved: {memory: 3500Mi}}"), ["a"]).text, /its node/);
});

Deno.test("a change after which the workloads fit is no risk", () => {
  const daemons = ["a", "b"].map((node) => podOf(node, node, { kind: "DaemonSet", owner: "log" }));
  deepStrictEqual(
    [
      check(TAINT, ["a"]),
      check(TAINT, ["a"], daemons),
      check(TAINT, ["a", "b"], [
        podOf("big", "", { memory: "5Gi" }),
        podOf("j", "a", { kind: "Job" }),
      ]),
      check("machine: {nodeLabels: {rack: r1}}"),
      check(kubelet("extraConfig: {systemReserved: {memory: 2500Mi}, maxPods: 2}")),
    ].map(({ text }) => text),
    ["", "", "", "", ""],
  );
  match(check(TAINT, ["a", "b"], daemons).text, /DaemonSet shop\/log fits on no node/);
  deepStrictEqual(check("machine: {sysctls: {a: b}}").changes, []);
});

Deno.test("a machine waits for the check, and then for an acknowledgement that lasts", () => {
  let current = fakeResource(ClusterRiskStatus, "c", {});
  const acceptance = { cluster: "c", acknowledged: [] as string[] };
  const publish = (placement: ReturnType<typeof check>): void => {
    const facts = { pending: [], acknowledgements: [], acceptance, current, placement, nowMs: 0 };
    const plan = planClusterRiskStatus(facts);
    ok(plan.kind === "write");
    current = fakeResource(ClusterRiskStatus, "c", plan.spec);
  };
  const holdOf = (patch: string) => {
    const [change] = check(patch).changes;
    ok(change);
    return findPlacementHold("b", change, current, acceptance)?.code;
  };
  strictEqual(holdOf("machine: {nodeLabels: {rack: r1}}"), undefined);
  strictEqual(holdOf(TAINT), "WaitingForDependency");
  publish(check(TAINT, ["a"]));
  strictEqual(holdOf(TAINT), "WaitingForDependency");
  publish(check(TAINT, ["b"]));
  strictEqual(holdOf(TAINT), undefined);
  publish(check(TAINT));
  strictEqual(holdOf(TAINT), "WorkloadWithoutRoom");
  acceptance.acknowledged.push(...current.spec.risks.map(({ id }) => id));
  strictEqual(holdOf(TAINT), undefined);
  publish(check(TAINT, ["b"], []));
  deepStrictEqual(current.spec.risks.map(({ id }) => id), acceptance.acknowledged);
  publish(check(TAINT, []));
  deepStrictEqual(current.spec.risks, []);
});

Deno.test("only a Deployment whose update starts an additional pod needs room for it", async () => {
  const { changes } = check(kubelet("extraConfig: {kubeReserved: {memory: 2500Mi}}"));
  const cases = [
    [{ type: "Recreate" }, 0],
    [{ rollingUpdate: { maxSurge: 0 } }, 0],
    [{ rollingUpdate: { maxSurge: "0%" } }, 0],
    [{ rollingUpdate: { maxSurge: "25%" } }, 1],
  ] as const;
  for (const [strategy, count] of cases) {
    const objects: Record<string, Tree[]> = {
      "/api/v1/nodes": [nodeOf("a"), nodeOf("b")],
      "/api/v1/pods": WEB,
      "/apis/apps/v1/deployments": [{
        metadata: { namespace: "shop", name: "web" },
        spec: { strategy },
      }],
    };
    const placement = await readPlacementWithStrategies((path) =>
      Promise.resolve(objects[path] ?? [])
    );
    strictEqual(findPlacementRisks(changes, placement).length, count);
  }
});

Deno.test("a workload without pods is judged by its template", async () => {
  const { changes } = check("machine: {nodeLabels: {disk: hdd}}");
  const of = (name: string, spec: Tree): Tree => ({ metadata: { namespace: "shop", name }, spec });
  const objects: Record<string, Tree[]> = {
    "/api/v1/nodes": [nodeOf("a"), nodeOf("b")],
    "/apis/apps/v1/deployments": [
      of("idle", { replicas: 0, template: { spec: SPEC } }),
      of("anywhere", { replicas: 0, template: { spec: {} } }),
      of("nowhere", { replicas: 0, template: { spec: { nodeSelector: { disk: "tape" } } } }),
    ],
    "/apis/batch/v1/cronjobs": [
      of("backup", { jobTemplate: { spec: { template: { spec: SPEC } } } }),
    ],
  };
  const placement = await readPlacementWithStrategies((path) =>
    Promise.resolve(objects[path] ?? [])
  );
  const text = findPlacementRisks(changes, placement).map(({ risk }) => risk.reason.message).join();
  deepStrictEqual(text.match(/\w+ shop\/\w+ fits on no node/g), [
    "CronJob shop/backup fits on no node",
    "Deployment shop/idle fits on no node",
  ]);
});

Deno.test("CronJobs that cannot be listed are unknown, and not absent", async () => {
  const list = (path: string) =>
    path.endsWith("/cronjobs")
      ? Promise.reject(new CodedError("unavailable", "no answer"))
      : Promise.resolve([]);
  await rejects(readPlacementWithStrategies(list), /no answer/);
});
