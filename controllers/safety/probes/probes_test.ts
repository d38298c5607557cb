// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { Probe_Result as Result, ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";
import { documentsOf } from "../../config/config_text.ts";
import { listProbes, runProbes } from "./probes.ts";
import type { ProbeNode, ProbePorts } from "./subject.ts";

const KUBELET = "ghcr.io/siderolabs/kubelet";
const MAIN =
  `version: v1alpha1\nmachine:\n  type: worker\n  kubelet: {image: "${KUBELET}:v1.34.0"}\n`;

async function pullTargets(
  config: string,
  images: string[],
  ofPeer: string[] = [],
): Promise<string[]> {
  const ports = {
    talos: {
      listPodImages: (asked: unknown) => Promise.resolve(asked === target ? images : ofPeer),
    },
  };
  const target = { machineId: "1", address: "fdae::2", boot: "first" };
  const probes = await listProbes(
    ports as unknown as ProbePorts,
    ["pull"],
    documentsOf(config) ?? [],
    {
      node: { name: "worker", target, isControlPlane: false },
      peers: [{ name: "peer", target: { ...target }, isControlPlane: true }],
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

Deno.test("runProbes() starts a container on a node that has run no pod yet", async () => {
  const nodeOf = (name: string): ProbeNode => ({
    name,
    target: { machineId: name, address: "fdae::2", boot: "first" },
    isControlPlane: name !== "worker",
  });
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
  const outcomes = await runProbes(ports as unknown as ProbePorts, [probe], {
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
  });
  deepStrictEqual(pods, [["worker", [{ image: "registry.k8s.io/pause:3.10" }]]]);
  deepStrictEqual(outcomes.get(probe)?.result, Result.PASSED);
});
