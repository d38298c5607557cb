// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { loadConfig } from "../config_load.ts";
import { parseContract } from "../contract.ts";
import { parseDocuments } from "../documents.ts";
import { generateManagedBase } from "../generate/managed.ts";
import { applyPatches } from "../patch/patch.ts";
import { generateBundle } from "../secrets/bundle.ts";
import { validateConfig } from "../validate/validate.ts";
import { adviseOnConflicts } from "./advice.ts";
import { applyConvertedPatches } from "./convert.ts";

const bundle = await generateBundle({
  contract: parseContract("v1.14"),
  serviceAccountKeyType: "ecdsa-p256",
  nowMs: 0,
});

function baseOf(machineType: "controlplane" | "worker", version = "v1.14"): string {
  return generateManagedBase({
    bundle,
    machineType,
    clusterName: "c",
    endpoint: "https://192.0.2.1:6443",
    kubernetesVersion: "1.34.1",
    contract: parseContract(version),
  }, { installDisk: "/dev/sda", installImage: "example.org/installer:v1.14.0" });
}

const [CONTROL_PLANE, WORKER] = [baseOf("controlplane"), baseOf("worker")];
const ROLE = "node-role.kubernetes.io/control-plane";
const EXCLUDE = "node.kubernetes.io/exclude-from-external-load-balancers";
const DELETE = "{$patch: delete}";

function doc(kind: string, fields: string): string {
  return `{apiVersion: v1alpha1, kind: ${kind}, ${fields}}`;
}

function errorsOf(config: string): string[] {
  return validateConfig(config, { mode: "cloud" }).filter(({ severity }) => severity === "error")
    .map(({ message }) => message);
}

/** A patch in the v1alpha1 form, and the patches that a user of Talos 1.14 would write. */
const EQUIVALENTS: readonly (readonly [string, ...string[]])[] = [
  ["machine: {kubelet: {}}"],
  [
    "machine: {kubelet: {extraConfig: {maxPods: 200}, extraArgs: {v: '2'}, clusterDNS: [10.0.0.9], disableManifestsDirectory: true}}",
    doc("KubeletConfig", "config: {maxPods: 200}, extraArgs: {v: '2'}, clusterDNS: [10.0.0.9]"),
  ],
  [
    "machine: {kubelet: {credentialProviderConfig: {providers: []}}}",
    doc("KubeCredentialProviderConfig", "configuration: {providers: []}"),
  ],
  [
    "machine: {kubelet: {nodeIP: {validSubnets: [10.0.0.0/8]}}, nodeLabels: {a.org/b: c}, nodeTaints: {d: 'e:NoSchedule'}}",
    doc(
      "KubeNodeConfig",
      "nodeIP: {validSubnets: [10.0.0.0/8]}, labels: {a.org/b: c}, taints: {d: 'e:NoSchedule'}",
    ),
  ],
  [
    "cluster: {allowSchedulingOnControlPlanes: true}",
    doc("KubeNodeConfig", `taints: {${ROLE}: ${DELETE}}`),
  ],
  ["cluster: {allowSchedulingOnControlPlanes: false}"],
  [
    `machine: {nodeLabels: {${EXCLUDE}: ${DELETE}}}`,
    doc("KubeNodeConfig", `labels: {${EXCLUDE}: ${DELETE}}`),
  ],
  [
    "cluster: {apiServer: {extraArgs: {v: '3'}, certSANs: [a.org], disablePodSecurityPolicy: true}}",
    doc("KubeAPIServerConfig", "extraArgs: {v: '3'}, certExtraSANs: [a.org]"),
  ],
  [
    "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [a]}}}]}}",
    doc(
      "KubeAdmissionControlConfig",
      "name: PodSecurity, configuration: {exemptions: {namespaces: [a]}}",
    ),
  ],
  [
    `cluster: {apiServer: {admissionControl: ${DELETE}}}`,
    doc("KubeAdmissionControlConfig", "name: PodSecurity, $patch: delete"),
  ],
  [
    "cluster: {apiServer: {auditPolicy: {kind: Policy, rules: [{level: None}]}}}",
    doc("KubeAuditPolicyConfig", "configuration: {kind: Policy, rules: [{level: None}]}"),
  ],
  [
    "{cluster: {controllerManager: {extraArgs: {v: '1'}}}, machine: {controlPlane: {scheduler: {disabled: true}}}}",
    doc("KubeControllerManagerConfig", "extraArgs: {v: '1'}"),
    doc("KubeSchedulerConfig", "enabled: false"),
  ],
  [
    "cluster: {network: {cni: {name: none}, podSubnets: [10.8.0.0/16]}, proxy: {disabled: true}, coreDNS: {disabled: true}}",
    doc("KubeFlannelCNIConfig", "$patch: delete"),
    doc("KubeNetworkConfig", "podSubnets: [10.8.0.0/16]"),
    doc("KubeProxyConfig", "enabled: false"),
    doc("KubeCoreDNSConfig", "enabled: false"),
  ],
  [
    "cluster: {network: {cni: {name: custom, urls: ['https://a.org/cni.yaml']}}}",
    doc("KubeFlannelCNIConfig", "$patch: delete"),
    "cluster: {extraManifests: ['https://a.org/cni.yaml']}",
  ],
  [
    "cluster: {proxy: {mode: ipvs, extraArgs: {ipvs-strict-arp: true, metrics-bind-address: '0.0.0.0:10249'}}}",
    doc(
      "KubeProxyConfig",
      "mode: ipvs, config: {ipvs: {strictARP: true}, metricsBindAddress: '0.0.0.0:10249'}",
    ),
  ],
  [
    "machine: {network: {hostname: a, nameservers: [192.0.2.53], searchDomains: [a.org]}, features: {hostDNS: {forwardKubeDNSToHost: false}}}",
    doc("HostnameConfig", "hostname: a, auto: 'off'"),
    doc(
      "ResolverConfig",
      "nameservers: [{address: 192.0.2.53}], searchDomains: {domains: [a.org]}, hostDNS: {forwardKubeDNSToHost: false}",
    ),
  ],
  [
    "machine: {features: {kubePrism: {enabled: true, port: 7446}}}",
    doc("KubePrismConfig", "port: 7446"),
  ],
  ["machine: {features: {kubePrism: {enabled: false}}}", doc("KubePrismConfig", "$patch: delete")],
  [
    "cluster: {discovery: {enabled: false}}",
    doc("DiscoveryServiceConfig", "name: default, $patch: delete"),
  ],
];

Deno.test("applyConvertedPatches() gives the result of the equivalent documents", () => {
  for (const [patch, ...documents] of EQUIVALENTS) {
    const converted = applyConvertedPatches(CONTROL_PLANE, [patch]);
    const expected = applyPatches(CONTROL_PLANE, ["debug: false", ...documents]);
    strictEqual(converted, expected, patch);
    deepStrictEqual(errorsOf(converted), [], patch);
    if (patch.includes(DELETE)) continue;
    deepStrictEqual(errorsOf(applyConvertedPatches(WORKER, [patch])), [], `worker: ${patch}`);
  }
});

Deno.test("applyConvertedPatches() lets the last patch win, whichever form it has", () => {
  const old = "machine: {nodeLabels: {a: old}}";
  const recent = doc("KubeNodeConfig", "labels: {a: new}");
  match(applyConvertedPatches(WORKER, [old, recent]), /a: new/);
  match(applyConvertedPatches(WORKER, [recent, old]), /a: old/);
});

Deno.test("applyConvertedPatches() changes no configuration that is valid without it", () => {
  const kubelet = "machine: {kubelet: {image: 'example.org/kubelet:v1.34.1', extraArgs: {v: '2'}}}";
  const cases = [
    [WORKER, "cluster: {apiServer: {extraArgs: {v: '3'}}, proxy: {disabled: true}}"],
    [WORKER, kubelet, doc("KubeletConfig", "$patch: delete")],
    [CONTROL_PLANE, `machine: {nodeLabels: ${DELETE}}`],
    [baseOf("controlplane", "v1.13"), kubelet],
  ] as const;
  for (const [base, ...patches] of cases) {
    strictEqual(applyConvertedPatches(base, patches), applyPatches(base, patches), patches[0]);
  }
});

Deno.test("applyConvertedPatches() keeps the kubelet in the v1alpha1 form for extraMounts", () => {
  const config = applyConvertedPatches(WORKER, [
    "machine: {kubelet: {extraMounts: [{destination: /var/a, source: /var/a}], registerWithFQDN: true}}",
    doc("KubeletConfig", "config: {maxPods: 9}"),
  ]);
  deepStrictEqual(errorsOf(config), []);
  deepStrictEqual(structuredClone(Object(parseDocuments(config)[0]?.value.machine).kubelet), {
    image: "ghcr.io/siderolabs/kubelet:v1.34.1",
    extraMounts: [{ destination: "/var/a", source: "/var/a" }],
    extraConfig: { maxPods: 9 },
    defaultRuntimeSeccompProfileEnabled: true,
    disableManifestsDirectory: true,
  });
});

Deno.test("adviseOnConflicts() names what to write instead of a field that is not converted", () => {
  const cases = [
    [
      /KubeAuthorizerConfig/,
      "cluster: {apiServer: {authorizationConfig: [{type: Node, name: n}]}}",
    ],
    [/"config" in a KubeProxyConfig/, "cluster: {proxy: {extraArgs: {masquerade-all: 'true'}}}"],
    [/no extra volumes/, "cluster: {scheduler: {extraVolumes: [{hostPath: /a, mountPath: /a}]}}"],
    [/Kubernetes registry/, "cluster: {discovery: {registries: {kubernetes: {disabled: false}}}}"],
    [
      /move machine.time.servers .* "kind: TimeSyncConfig"/,
      "machine: {time: {servers: [a]}}",
      doc("TimeSyncConfig", "enabled: true"),
    ],
  ] as const;
  for (const [advice, ...patches] of cases) {
    const config = applyConvertedPatches(CONTROL_PLANE, patches);
    match(adviseOnConflicts(loadConfig(config)).get(errorsOf(config).at(-1) ?? "") ?? "", advice);
  }
});

Deno.test("search domains of the older form are appended, and those of the document replace", () => {
  const base = "apiVersion: v1alpha1\nkind: ResolverConfig\nsearchDomains: {domains: [a.org]}\n";
  const older = (name: string) => `machine: {network: {searchDomains: [${name}]}}`;
  const domainsAfter = (...patches: string[]) =>
    applyConvertedPatches(base, patches, true).match(/\w\.org/g)?.join(" ");
  strictEqual(domainsAfter(older("b.org"), older("c.org")), "a.org b.org c.org");
  strictEqual(domainsAfter(older("b.org"), base.replace("a.org", "c.org")), "c.org");
});
