// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { documentsOf } from "../config/apply/config_text.ts";
import { listProbes, type ProbePorts } from "./probes.ts";

const KUBELET = "ghcr.io/siderolabs/kubelet";
const MAIN =
  `version: v1alpha1\nmachine:\n  type: worker\n  kubelet: {image: "${KUBELET}:v1.34.0"}\n`;

async function pullTargets(config: string, images: string[]): Promise<string[]> {
  const ports = { talos: { listPodImages: () => Promise.resolve(images) } };
  const target = { machineId: "1", address: "fdae::2", boot: "first" };
  const probes = await listProbes(
    ports as unknown as ProbePorts,
    ["pull"],
    documentsOf(config) ?? [],
    {
      node: { name: "worker", target, isControlPlane: false },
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
