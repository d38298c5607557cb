// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import type { PodRestart } from "../../../proto/gen/batuta/rotation_pb.ts";
import { Probe_Result as Result, ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";
import { planRestart, selectRestart } from "./restart_plan.ts";
import { listOldPods, listRestarts, readSystemPods } from "./system_pods.ts";

function pod(path: string, kind: string, nodeName: string, spec = {}, status = "True"): Tree {
  const [namespace, name] = path.split("/");
  return {
    metadata: { namespace, name, uid: path, ownerReferences: [{ kind }] },
    spec: { nodeName, ...spec },
    status: {
      phase: "Running",
      conditions: [{ type: "Ready", status }],
      containerStatuses: [{ state: { running: { startedAt: "1970-01-01T00:00:01Z" } } }],
    },
  };
}

const PODS = [
  pod("kube-system/coredns-1", "ReplicaSet", "a"),
  pod("net/agent-a", "DaemonSet", "a", { volumes: [{ hostPath: { path: "/etc/cni/net.d" } }] }),
  pod("kube-system/kube-proxy-a", "DaemonSet", "a"),
  pod("kube-system/kube-proxy-b", "DaemonSet", "b"),
  pod("shop/coredns-2", "ReplicaSet", "b"),
  pod("shop/web-1", "ReplicaSet", "b", { automountServiceAccountToken: false }),
  pod("kube-system/csi-b", "DaemonSet", "b", { serviceAccountName: "csi" }),
];
const RESTARTS = listRestarts(readSystemPods(PODS), new Map([["a", "a"], ["b", "b"]]));
const PASSED = { isPassed: true, reason: "" };

function namesOf(restart: PodRestart | undefined): string | undefined {
  return restart?.pods.map(({ name }) => name).join();
}

function begun(changes: Partial<PodRestart> = {}): PodRestart {
  ok(RESTARTS[0]);
  return { ...RESTARTS[0], since: timestampFromMs(0), ...changes };
}

Deno.test("system pods are restarted by node, CoreDNS last, and other pods are only named", () => {
  deepStrictEqual(RESTARTS.map(namesOf), ["kube-proxy-a,agent-a", "kube-proxy-b", "coredns-1"]);
  deepStrictEqual(listOldPods(PODS, 2_000).map(({ name }) => name), [
    "kube-system/csi-b",
    "shop/coredns-2",
  ]);
  deepStrictEqual(listOldPods(PODS, 500), []);
});

Deno.test("CoreDNS waits for the kube-proxy of a locked machine, but not of one that is down", () => {
  const up = { node: "", isReady: true, isLocked: false };
  const next = (b: typeof up) =>
    namesOf(selectRestart(RESTARTS.slice(1), new Map([["a", up], ["b", b]])));
  strictEqual(next({ ...up, isLocked: true }), "kube-proxy-b");
  strictEqual(next({ ...up, isReady: false }), "coredns-1");
});

Deno.test("the next pod waits for a ready replacement", () => {
  const plan = (pods: readonly Tree[], nowMs = 1) =>
    planRestart(begun(), { pods: readSystemPods(pods), nowMs });
  const replaced = (ready: string) =>
    PODS.with(2, pod("kube-system/kube-proxy-new", "DaemonSet", "a", {}, ready));
  strictEqual(plan(PODS).evict?.name, "kube-proxy-a");
  match(plan([]).waiting?.message ?? "", /replacement of kube-system\/kube-proxy-a is not ready/);
  strictEqual(plan(replaced("False"), 3_600_000).waiting?.code, "PodRestartStalled");
  strictEqual(namesOf(plan(replaced("True")).restart), "agent-a");
  strictEqual(namesOf(plan([], 3_600_000).restart), "agent-a");
});

Deno.test("the next node waits for the gate and the probes, and a failed restart is repeated once", () => {
  const facts = { pods: readSystemPods(PODS), verdict: PASSED, nowMs: 90_000 };
  const failed = create(ProbeSchema, {
    baseline: Result.PASSED,
    result: Result.FAILED,
    message: "timeout",
  });
  const restart = begun({ pods: [], probes: [failed] });
  strictEqual(namesOf(planRestart(restart, facts).restart), "kube-proxy-a,agent-a");
  match(planRestart({ ...restart, isRepeated: true }, facts).waiting?.message ?? "", /timeout/);
  const untested = { ...restart, probes: [{ ...failed, baseline: Result.FAILED }] };
  deepStrictEqual(planRestart(untested, facts), {});
  ok(planRestart(untested, { ...facts, verdict: { ...PASSED, isPassed: false } }).waiting);
});
