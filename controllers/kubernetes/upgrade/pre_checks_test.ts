// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { KubernetesRolloutSpecSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { checkMachine } from "./pre_checks.ts";

const IMAGE = "image: k:v1.34.1";
const CASES = [
  [IMAGE, "1.12.0", /^$/],
  [IMAGE, "1.11.5", /Talos 1.11.5 supports Kubernetes 1.29 to 1.34/],
  ["image: k:v1.33.0", "1.12.0", /a patch pins kubelet/],
  [`${IMAGE}, extraArgs: {pod-infra-container-image: x}`, "1.12.0", /no flag --pod-infra/],
  [
    `${IMAGE}, extraArgs: {feature-gates: "A=true, SizeMemoryBackedVolumes=true"}`,
    "1.12.0",
    /no feature gate Size/,
  ],
  [
    `${IMAGE}, extraConfig: {featureGates: {SizeMemoryBackedVolumes: true}}`,
    "1.12.0",
    /no feature gate Size/,
  ],
  [
    `${IMAGE}, extraArgs: {feature-gates: UserNamespacesPodSecurityStandards=true}`,
    "1.12.0",
    /no feature gate UserNamespacesPodSecurityStandards/,
  ],
  [`${IMAGE}, extraArgs: {feature-gates: UserNamespacesHostNetworkSupport=true}`, "1.12.0", /^$/],
] as const;

Deno.test("checkMachine() names what the next minor would break", () => {
  const rollout = create(KubernetesRolloutSpecSchema, { version: "1.34.1", target: "1.35.0" });
  const worker = { id: "w", isControlPlane: false, absence: undefined, running: {} };
  for (const [kubelet, talos, expected] of CASES) {
    match(
      checkMachine(worker, parseDocuments(`machine: {kubelet: {${kubelet}}}`), talos, rollout)
        .join(),
      expected,
    );
  }
  match(
    checkMachine({ ...worker, absence: "locked" }, [], "", { ...rollout, version: "1.31.0" })
      .join(),
    /3 minor versions behind/,
  );
  const running = { kubelet: { version: "1.31.0", isReady: true } };
  match(checkMachine({ ...worker, running }, [], "", rollout).join(), /kubelet 1.31.0 would be/);
});

Deno.test("checkMachine() names the cAdvisor flags that kubelet 1.37 has removed", () => {
  const worker = { id: "w", isControlPlane: false, absence: undefined, running: {} };
  const check = (flag: string, target: string): string =>
    checkMachine(
      worker,
      parseDocuments(`machine: {kubelet: {image: k:v1.36.0, extraArgs: {${flag}: x}}}`),
      "1.14.0",
      create(KubernetesRolloutSpecSchema, { version: "1.36.0", target }),
    ).join();
  for (const flag of ["containerd", "global-housekeeping-interval", "storage-driver-user"]) {
    match(check(flag, "1.37.0"), new RegExp(`^kubelet 1.37 has no flag --${flag}:`));
    match(check(flag, "1.36.1"), /^$/);
  }
  match(check("housekeeping-interval", "1.37.0"), /^$/);
});
