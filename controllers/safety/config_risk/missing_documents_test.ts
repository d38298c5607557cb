// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import { documentId, encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { generateConfig } from "../../../talos/config/generate/generate.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { validateConfig } from "../../../talos/config/validate/validate.ts";
import { findConfigRisks } from "./config_risks.ts";
import { summarize } from "./summary.ts";
import { document } from "./testing.ts";
import { assumedVolumesOf } from "./volume_record.ts";

const bundle = await generateBundle({ contract: parseContract("v1.6"), nowMs: 0 });

/** Why Talos runs without each document. */
const OPTIONAL: Readonly<Record<string, string>> = {
  "DiscoveryServiceConfig/default": "discovery is off, and KubePrism still has the endpoint",
  UnattendedInstallConfig: "an installed node does not read it",
  "VolumeConfig/EPHEMERAL": "the volume has default mount options",
  FilesystemTrimConfig: "file systems are not trimmed",
  DiskSMARTConfig: "the health of disks is not read",
  WorkloadResourceConfig: "Talos reserves the same memory by default",
  SecurityProfileConfig: "workloads run without the isolation, as before 1.14",
  HostnameConfig: "DHCP, the platform or the address names the node",
  KubeNodeConfig: "Talos adds the label and the taint of a control plane by itself",
  "KubeAdmissionControlConfig/PodSecurity": "the plugin has the defaults of Kubernetes",
  KubeAuditPolicyConfig: "Talos has a default policy",
  KubeCoreDNSConfig: "CoreDNS is on by default, with the same image",
};

function generated(machineType: "controlplane" | "worker", contract = "v1.14"): string {
  return generateConfig({
    bundle,
    machineType,
    clusterName: "c",
    endpoint: "https://192.0.2.1:6443",
    kubernetesVersion: "1.35.1",
    contract: parseContract(contract),
    options: { installDisk: "/dev/sda", installImage: "example.org/installer:v1.14.0" },
  });
}

function findingsOf(before: string, after: string): string {
  const summaryOf = (text: string) => summarize(new TextEncoder().encode(text));
  const applied = summaryOf(before);
  const risks = findConfigRisks({
    wanted: summaryOf(after),
    applied,
    volumes: { applied: applied.volumes, actual: assumedVolumesOf(applied.volumes, false) },
    controlPlanes: [applied],
  });
  return [
    ...validateConfig(after, { mode: "cloud" }).filter(({ severity }) => severity === "error"),
    ...risks.map(({ reason }) => reason),
  ].map(({ message }) => message).join("\n");
}

Deno.test("deleting a generated document is a finding, unless Talos runs without it", () => {
  for (
    const config of ["v1.14", "v1.15"].flatMap((
      contract,
    ) => [generated("controlplane", contract), generated("worker", contract)])
  ) {
    const [, ...documents] = loadConfig(config);
    const ids = documents.map(documentId);
    const silent = ids.filter((id) =>
      !findingsOf(
        config,
        encodeConfig(loadConfig(config).filter((each) => documentId(each) !== id)),
      )
    );
    deepStrictEqual(silent, ids.filter((id) => Object.hasOwn(OPTIONAL, id)));
  }
});

Deno.test("a half-finished move to the documents names what is missing", () => {
  const old = generated("controlplane", "v1.13");
  const moved = (deletion: string, kind: string, fields: string) =>
    findingsOf(old, applyPatches(old, [deletion, document(kind, fields)]));
  const apiServer = moved(
    "cluster: {apiServer: {$patch: delete}}",
    "KubeAPIServerConfig",
    "image: 'registry.k8s.io/kube-apiserver:v1.35.1'",
  );
  match(apiServer, /^KubeAuthenticationConfig is missing .*does not start\nKubeAuthorizerConfig /);
  match(
    moved(
      "cluster: {clusterName: {$patch: delete}, controlPlane: {$patch: delete}}",
      "KubeClusterConfig",
      "clusterName: c, endpoint: 'https://192.0.2.1:6443'",
    ),
    /^.cluster.serviceAccount requires .*\nKubeServiceAccountConfig is missing, and so is cluster.controlPlane.endpoint: [^\n]*$/,
  );
  doesNotMatch(
    moved("cluster: {proxy: {$patch: delete}}", "KubeProxyConfig", "enabled: false"),
    /is missing/,
  );
});
