// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import type { ContainerResult } from "../../../adapters/kubernetes/probe_pod.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { documentsOf } from "../../config/config_text.ts";
import { listProbes, runProbes } from "./probes.ts";
import type { ProbeNode, ProbePorts, ProbeRun } from "./subject.ts";

const KUBELET = "ghcr.io/siderolabs/kubelet";
const MAIN =
  `version: v1alpha1\nmachine:\n  type: worker\n  kubelet: {image: "${KUBELET}:v1.34.0"}\n`;

async function pullTargets(
  config: string,
  images: string[],
  ofPeer: string[] = [],
  running: string[] = [],
): Promise<string[]> {
  const ports = {
    kubernetes: { listPods: () => Promise.resolve([{ phase: "Running", images: running }]) },
    talos: {
      listPodImages: (asked: unknown) => Promise.resolve(asked === target ? images : ofPeer),
    },
  };
  const target = { machineId: "1", address: "fdae::2", boot: "first" };
  const probes = await listProbes(
    ports as unknown as Parameters<typeof listProbes>[0],
    ["pull"],
    documentsOf(config) ?? [],
    {
      node: { name: "worker", target, isControlPlane: false },
      peers: [{ name: "peer", target: { ...target }, isControlPlane: true }],
      cluster: {} as KubernetesTarget,
      documents: documentsOf(MAIN) ?? [],
      signal: new AbortController().signal,
    },
  );
  return probes.map(({ target }) => target);
}

Deno.test("listProbes() tests a mirror from which the machine has pulled nothing yet", async () => {
  const endpoint = "http://127.0.0.1:9";
  const configs = [
    `${MAIN}  registries: {mirrors: {registry.k8s.io: {endpoints: ["${endpoint}"]}}}\n`,
    `${MAIN}---\napiVersion: v1alpha1\nkind: RegistryMirrorConfig\nname: registry.k8s.io\n` +
    `endpoints: [{url: "${endpoint}"}]\n`,
  ];
  const pause = "registry.k8s.io/pause";
  for (const config of configs) {
    deepStrictEqual(await pullTargets(config, []), [KUBELET, pause]);
    deepStrictEqual(await pullTargets(config, [`${pause}:3.10@sha256:1`]), [
      `${pause}@sha256:1`,
      KUBELET,
    ]);
  }
  deepStrictEqual(await pullTargets(MAIN, []), [KUBELET]);
});

Deno.test("listProbes() tests a mirror with images that exist, because a wrong path answers 404", async () => {
  const mirror = (name: string) =>
    `${MAIN}  registries: {mirrors: {"${name}": {endpoints: ["http://127.0.0.1:9/wrong"]}}}\n`;
  const ofPeer = ["a.example/app:1@sha256:1", "b.example/app:1@sha256:2"];
  deepStrictEqual(await pullTargets(mirror("a.example"), [], ofPeer), [
    "a.example/app@sha256:1",
    KUBELET,
  ]);
  deepStrictEqual(await pullTargets(mirror("ghcr.io"), [], ofPeer), [
    KUBELET,
    `${KUBELET}:v1.34.0`,
  ]);
});

Deno.test("after a change of mirrors, listProbes() tests each image that runs, within a bound", async () => {
  const config =
    `${MAIN}  registries: {mirrors: {docker.io: {endpoints: ["http://127.0.0.1:9"]}}}\n`;
  const own = ["library/a:latest@sha256:1", "library/unused:1@sha256:2", "team/b:2@sha256:3"]
    .map((image) => `docker.io/${image}`);
  const [ofPeer, running] = [["a.example/c:1@sha256:4"], ["a", "team/b:2", "a.example/c@sha256:4"]];
  const first = ["docker.io/library/a@sha256:1", KUBELET];
  deepStrictEqual(await pullTargets(config, own, ofPeer, running), [
    ...first,
    "docker.io/team/b@sha256:3",
    "a.example/c@sha256:4",
  ]);
  deepStrictEqual(await pullTargets(MAIN, own, ofPeer, running), first);
  const many = Array.from({ length: 200 }, (_, at) => `docker.io/team/app${at}:1`);
  const stored = many.map((name, at) => `${name}@sha256:${at}`);
  strictEqual(
    (await pullTargets(config, stored.slice(0, 100), stored.slice(100), many)).length,
    33,
  );
});

function nodeOf(name: string): ProbeNode {
  const target = { machineId: name, address: "fdae::2", boot: "first" };
  return { name, target, isControlPlane: name !== "worker" };
}

const RUN: ProbeRun = {
  node: nodeOf("worker"),
  peers: [nodeOf("control-plane")],
  cluster: {} as KubernetesTarget,
  mark: "1",
  group: "g",
  others: new Map(),
  documents: [],
  image: "",
  isDrained: false,
  isBaseline: true,
  startedMs: 0,
  elapsedMs: 0,
  signal: new AbortController().signal,
};

Deno.test("runProbes() starts a container on a node that has run no pod yet", async () => {
  const pods: unknown[] = [];
  const ports = {
    talos: {
      listPodImages: ({ machineId }: ProbeNode["target"]) =>
        Promise.resolve(machineId === "worker" ? [] : ["registry.k8s.io/pause:3.10@sha256:1"]),
    },
    kubernetes: {
      runProbePod: (_: unknown, { node, containers }: { node: string; containers: unknown }) => {
        pods.push([node, containers]);
        return Promise.resolve([{ kind: "passed" }]);
      },
      deleteProbePod: () => Promise.resolve(),
    },
  };
  const probe = create(ProbeSchema, { kind: "container" });
  const outcomes = await runProbes(ports as unknown as ProbePorts, [probe], RUN);
  deepStrictEqual(pods, [["worker", [{ image: "registry.k8s.io/pause:3.10" }]]]);
  deepStrictEqual(outcomes.get(probe)?.result, Result.PASSED);
});

/** The result after a change, when the API gives this answer about the pod. */
async function resultOf(
  fields: Partial<Pick<Probe, "kind" | "target" | "isFromWorker" | "result">>,
  answer: ContainerResult["kind"] | CodedError,
  { peerError = "", ...run }: Partial<ProbeRun> & { peerError?: string } = {},
): Promise<Result | undefined> {
  const ports = {
    talos: {
      listPodImages: () => Promise.resolve(["registry.k8s.io/pause:3.10@sha256:1"]),
      probeRegistry: () => Promise.resolve(peerError),
    },
    kubernetes: {
      readNodeAddress: () => Promise.resolve("10.0.0.1"),
      runProbePod: () =>
        typeof answer === "string" ? Promise.resolve([{ kind: answer }]) : Promise.reject(answer),
      deleteProbePod: () => Promise.resolve(),
    },
  };
  const probe = create(ProbeSchema, { kind: "container", ...fields });
  const after = { ...RUN, isBaseline: false, elapsedMs: 60_000, ...run };
  return (await runProbes(ports as unknown as ProbePorts, [probe], after)).get(probe)?.result;
}

Deno.test("runProbes() fails a node only for a pod that the API has accepted", async () => {
  const outage = new CodedError("unavailable", "database space exceeded");
  strictEqual(await resultOf({}, outage), Result.UNKNOWN);
  strictEqual(await resultOf({}, new CodedError("permissionDenied", "denied")), Result.UNKNOWN);
  strictEqual(await resultOf({}, outage, { elapsedMs: 0 }), Result.PENDING);
  strictEqual(await resultOf({ result: Result.FAILED }, outage, { elapsedMs: 0 }), Result.UNKNOWN);
  strictEqual(await resultOf({}, "pending"), Result.FAILED);
  strictEqual(await resultOf({}, "failed"), Result.FAILED);
});

Deno.test("runProbes() does not fail a node for a pod that another node does not start", async () => {
  const probe = { kind: "connect", target: "10250" };
  strictEqual(await resultOf(probe, "failed"), Result.UNKNOWN);
  strictEqual(await resultOf(probe, "pending"), Result.UNKNOWN);
  strictEqual(await resultOf(probe, "unconnected"), Result.FAILED);
  const onlyControlPlane = { node: nodeOf("control-plane"), peers: [nodeOf("worker")] };
  const fromWorker = { ...probe, isFromWorker: true };
  strictEqual(await resultOf(fromWorker, "pending", onlyControlPlane), Result.FAILED);
});

Deno.test("runProbes() does not fail a node for a registry that fails for its peers too", async () => {
  const probe = { kind: "pull", target: "a.example/app@sha256:1" };
  strictEqual(await resultOf(probe, "failed", { peerError: "503" }), Result.UNKNOWN);
  strictEqual(await resultOf(probe, "failed"), Result.FAILED);
  strictEqual(await resultOf(probe, "failed", { peerError: "503", peers: [] }), Result.FAILED);
});
