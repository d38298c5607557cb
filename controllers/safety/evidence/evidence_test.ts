// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, notDeepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { OutcomeBaselineSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { createWorld } from "../disruption/testing_world.ts";
import { fakeTarget } from "../etcd/testing.ts";
import { collectEvidence, type Subject } from "./evidence.ts";
import { fakeComponents, liveStatus } from "./testing.ts";

/** Collects the evidence of a worker, and reports what Talos and Kubernetes were asked for. */
async function collect(
  subject: Partial<Subject>,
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
