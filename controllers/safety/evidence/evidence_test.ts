// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, notDeepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { OutcomeBaselineSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { createWorld } from "../../rollout/disruption/testing_world.ts";
import { fakeTarget } from "../etcd/testing.ts";
import type { EtcdMemberStatus } from "../../../talos/etcd_member.ts";
import { evaluate } from "./checks.ts";
import { collectEvidence, type Subject } from "./evidence.ts";
import { fakeComponents, liveStatus } from "./testing.ts";

/** Collects the evidence of a worker, and reports what Talos and Kubernetes were asked for. */
async function collect(
  { etcd, ...subject }: Partial<Subject> & { readonly etcd?: Partial<EtcdMemberStatus> | Error },
  components: object | Error = {},
  signal = new AbortController().signal,
) {
  const { ports, reader } = createWorld();
  const asked: Record<string, unknown> = {};
  const { readNodeEvidence } = ports.kubernetes;
  ports.talos.readComponents = (_target, isControlPlane, options) => {
    asked.outcomes = options?.outcomes;
    return components instanceof Error
      ? Promise.reject(components)
      : Promise.resolve({ ...fakeComponents(isControlPlane), registersNode: true, ...components });
  };
  if (etcd !== undefined) {
    const member = { memberId: 1n, leader: 1n, isLearner: false, errors: ["alarm"] };
    ports.talos.etcdStatus = () =>
      etcd instanceof Error ? Promise.reject(etcd) : Promise.resolve({ ...member, ...etcd });
  }
  ports.kubernetes.readNodeEvidence = (api, query, options) => {
    Object.assign(asked, { api, daemonSets: query.daemonSets });
    return readNodeEvidence(api, query, options);
  };
  const cluster = await findKubernetesTarget("c", reader);
  const target = { ...fakeTarget("a"), address: "fdae::7" };
  const usual = { isControlPlane: false, live: liveStatus(true), target, cluster, maxAgeMs: 0 };
  return { asked, cluster, ...await collectEvidence(ports, { ...usual, ...subject }, signal) };
}

Deno.test("only a control plane is asked about etcd, and through its own API server", async () => {
  const [worker, plane] = [await collect({}), await collect({ isControlPlane: true })];
  deepStrictEqual([worker.etcd, worker.readyz, worker.asked.api], [
    undefined,
    undefined,
    worker.cluster,
  ]);
  deepStrictEqual([typeof plane.etcd, plane.readyz?.isReady], ["object", true]);
  notDeepStrictEqual(plane.asked.api, plane.cluster);
});

Deno.test("outcomes are collected only for a baseline, or to compare them with one", async () => {
  const stored = create(OutcomeBaselineSchema, { daemonSets: ["cni"] });
  const cases = [[undefined, undefined, undefined], ["new", "before", []], [stored, "after", [
    "cni",
  ]]] as const;
  for (const [baseline, ...expected] of cases) {
    const { asked } = await collect({ baseline });
    deepStrictEqual([asked.outcomes, asked.daemonSets], expected);
  }
});

Deno.test("a missing source and a failed call are evidence, but an abort is not", async () => {
  deepStrictEqual((await collect({ live: undefined })).asked, {});
  deepStrictEqual((await collect({ target: undefined })).asked, {});
  strictEqual((await collect({ cluster: undefined })).node, undefined);
  strictEqual((await collect({}, { registersNode: false })).node, undefined);
  strictEqual((await collect({}, { nodename: "" })).node, "the machine has no node name");
  strictEqual((await collect({}, new Error("No answer"))).components, "No answer");
  await rejects(collect({}, new Error("No answer"), AbortSignal.abort()));
});

const FULL = { isControlPlane: true, etcd: { alarms: [{ memberId: 2n, type: "NOSPACE" }] } };

Deno.test("the Node is left out only if the control plane's own member lists NOSPACE", async () => {
  strictEqual((await collect(FULL)).node, undefined);
  const others = [
    { isControlPlane: false },
    { etcd: { alarms: [{ memberId: 2n, type: "CORRUPT" }] } },
    { etcd: { alarms: undefined } },
    { etcd: new Error("No answer") },
  ];
  for (const other of others) {
    strictEqual(typeof (await collect({ ...FULL, ...other })).node, "object");
  }
});

Deno.test("a control plane of a full etcd is never healthy, and its crashes still show", async () => {
  const observe = async (isReady: boolean, restarts: number) => {
    const status = { isReady, reason: "", restarts };
    const staticPods = fakeComponents(true).staticPods.map((pod) => ({ ...pod, status }));
    const evidence = await collect(FULL, { staticPods });
    strictEqual(evidence.readyz?.isReady, true);
    const { findings, instances } = evaluate(evidence);
    return { failed: findings.map(({ check }) => check), instances };
  };
  const running = await observe(true, 0);
  deepStrictEqual(running.failed, ["etcd"]);
  deepStrictEqual((await observe(false, 0)).failed, ["etcd", "kube-apiserver"]);
  notDeepStrictEqual((await observe(true, 1)).instances, running.instances);
});

Deno.test("a control plane is corrupt only if the alarm CORRUPT names its own member", async () => {
  const cases = [[1n, "CORRUPT", true], [2n, "CORRUPT", false], [1n, "NOSPACE", false]] as const;
  for (const [memberId, type, expected] of cases) {
    const evidence = await collect({
      isControlPlane: true,
      etcd: { alarms: [{ memberId, type }] },
    });
    strictEqual(evaluate(evidence).findings.some(({ isCorrupt }) => isCorrupt), expected);
  }
});
