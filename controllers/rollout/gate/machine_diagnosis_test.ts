// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { NodePod, NodeWorkloads } from "../../../adapters/kubernetes/node_workloads.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { evaluate, type Evidence } from "../../safety/evidence/checks.ts";
import { fakeComponents, liveStatus } from "../../safety/evidence/testing.ts";
import { deploysNoFlannel, diagnose, dueInMs } from "./machine_diagnosis.ts";

function withoutNetwork(...daemonSets: string[]): Evidence {
  return withPods(daemonSets.map((owner) => ({ owner, daemonSet: `${owner}/1` }) as NodePod));
}

function withPods(pods: readonly NodePod[]): Evidence {
  const workloads = { pods } as Pick<NodeWorkloads, "pods"> as NodeWorkloads;
  const reason = "KubeletNotReady: NetworkReady=false reason:NetworkPluginNotReady";
  return {
    isControlPlane: false,
    live: liveStatus(true),
    components: fakeComponents(false),
    node: { ready: "False", reason, renewTime: "1", pods: {}, workloads },
  };
}

function reasonOf(evidence: Evidence, isFlannelOff: boolean) {
  return diagnose(evidence, evaluate(evidence).findings, isFlannelOff);
}

Deno.test("a CNI is missing only if Flannel is off and no other DaemonSet has a pod", () => {
  const proxy = "kube-system/kube-proxy";
  strictEqual(reasonOf(withoutNetwork(proxy), true)?.code, "CNIMissing");
  strictEqual(reasonOf(withoutNetwork(proxy), false)?.code, "MachineNotReady");
  const starting = reasonOf(withoutNetwork(proxy, "kube-system/cilium"), true);
  strictEqual(starting?.code, "MachineNotReady");
  match(starting.message, /NetworkPluginNotReady/);
});

Deno.test("a CNI that crashes is named with its pod and container", () => {
  const reasonFor = (owner: string) => {
    const pod = { name: `${owner}-x1`, owner, daemonSet: owner, failingContainer: "it exits" };
    return reasonOf(withPods([pod as NodePod]), true);
  };
  match(reasonFor("kube-system/cilium")?.message ?? "", /in pod kube-system\/cilium-x1, it exits/);
  strictEqual(reasonFor("monitoring/node-exporter")?.code, "MachineNotReady");
});

Deno.test("Flannel is off only if every known control plane configuration says so", () => {
  const [none = "", flannel = ""] = ["none", "flannel"].map((name) =>
    `version: v1alpha1\nmachine: {type: controlplane}\ncluster: {network: {cni: {name: ${name}}}}\n`
  );
  const answers = [[none, ""], [flannel], [none, flannel], [""]].map(deploysNoFlannel);
  deepStrictEqual(answers, [true, false, false, false]);
});

Deno.test("a stopped kubelet is named instead of its symptoms", () => {
  const components = { ...fakeComponents(false), kubelet: undefined };
  const evidence = { ...withoutNetwork(), live: liveStatus(false), components };
  strictEqual(reasonOf(evidence, true)?.message, "kubelet is not running");
});

Deno.test("a failed call is no diagnosis", () => {
  strictEqual(reasonOf({ ...withoutNetwork(), components: "timeout" }, true), undefined);
  strictEqual(reasonOf({ ...withoutNetwork(), node: "timeout" }, true), undefined);
});

Deno.test("only a machine that answers and stays not ready is called", () => {
  const failing = { stage: Stage.RUNNING, unreadySince: timestampFromMs(0) };
  const delays = [
    failing,
    { ...failing, stage: Stage.BOOTING },
    { ...failing, stage: Stage.REBOOTING },
    { ...failing, ready: true },
    { ...failing, isRemoved: true },
    { stage: Stage.RUNNING },
  ].map((spec) => dueInMs(create(ClusterMachineStatus.schema, spec), 20_000));
  deepStrictEqual(delays, [0, 100_000, undefined, undefined, undefined, undefined]);
});
