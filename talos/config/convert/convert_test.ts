// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { loadConfig } from "../config_load.ts";
import { parseContract } from "../contract.ts";
import { discoveryEndpointsOf, etcdSettingsOf, parseDocuments } from "../documents.ts";
import { changedSettings } from "../effects/settings.ts";
import { EMBEDDED_DISCOVERY_URL, embeddedDiscoveryPatch } from "../embedded_discovery.ts";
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

function baseOf(
  machineType: "controlplane" | "worker",
  version = "v1.14",
  clusterDiscovery = true,
): string {
  return generateManagedBase({
    bundle,
    machineType,
    clusterName: "c",
    endpoint: "https://192.0.2.1:6443",
    kubernetesVersion: "1.34.1",
    contract: parseContract(version),
  }, { installDisk: "/dev/sda", installImage: "example.org/installer:v1.14.0", clusterDiscovery });
}

const [CONTROL_PLANE, WORKER] = [baseOf("controlplane"), baseOf("worker")];
const ROLE = "node-role.kubernetes.io/control-plane";
const EXCLUDE = "node.kubernetes.io/exclude-from-external-load-balancers";
const DELETE = "{$patch: delete}";

function doc(kind: string, fields: string): string {
  return `{apiVersion: v1alpha1, kind: ${kind}, ${fields}}`;
}

function errorsOf(config: string, talosVersion = "v1.14"): string[] {
  return validateConfig(config, { mode: "metal", talosVersion }).filter(({ severity }) =>
    severity === "error"
  )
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
  ["machine: {network: {hostname: a}}", doc("HostnameConfig", "hostname: a, auto: 'off'")],
  ["machine: {nodeAnnotations: {a: b}}", doc("KubeNodeConfig", "annotations: {a: b}")],
  [
    "cluster: {discovery: {registries: {service: {endpoint: 'https://a.org/'}}}}",
    doc("DiscoveryServiceConfig", "name: default, endpoint: 'https://a.org/'"),
  ],
];

/** Talos 1.14 accepts both forms of these on a new cluster. */
const OPTIONAL: typeof EQUIVALENTS = [
  ["machine: {sysctls: {a.b: '1'}}", doc("SysctlConfig", "params: {a.b: '1'}")],
  [
    "machine: {kernel: {modules: [{name: a, parameters: [b=1]}]}}",
    doc("KernelModuleConfig", "name: a, parameters: [b=1]"),
  ],
  ["machine: {time: {servers: [a.org]}}", doc("TimeSyncConfig", "ntp: {servers: [a.org]}")],
  ["machine: {network: {kubespan: {enabled: true}}}", doc("KubeSpanConfig", "enabled: true")],
  [
    "machine: {features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ['os:reader']}}}",
    doc("KubeTalosAPIAccessConfig", "allowedRoles: ['os:reader']"),
  ],
];

const CLUSTERS = [[11, 11], [11, 14], [12, 12], [13, 13], [13, 14], [14, 14]] as const;

Deno.test("a patch has the same effect in either form, on every contract and Talos version", () => {
  for (const [contract, minor] of CLUSTERS) {
    for (const type of ["controlplane", "worker"] as const) {
      const base = baseOf(type, `v1.${contract}`);
      for (const [patch, ...documents] of [...EQUIVALENTS, ...OPTIONAL]) {
        const label = `${type} ${contract} ${minor} ${patch}`;
        const isOfControlPlane = /^\{?cluster|controlPlane|APIAccess|delete/.test(patch);
        if (type === "worker" && isOfControlPlane && patch.match(/APIAccess|delete/)) continue;
        const [old, recent] = [[patch], documents].map((patches) => {
          const config = applyConvertedPatches(base, patches, { minor });
          deepStrictEqual(errorsOf(config, `v1.${minor}`), [], `${label} ${patches}`);
          return config;
        });
        if (type === "worker" && isOfControlPlane || patch.includes("custom")) continue;
        deepStrictEqual(changedSettings(old ?? "", recent ?? ""), [], label);
        const changes = changedSettings(base, recent ?? "");
        strictEqual(changes.length > 0, documents.length > 0, label);
      }
    }
  }
});

Deno.test("documents give an older contract the bytes of the v1alpha1 patch", () => {
  const base = baseOf("controlplane", "v1.13");
  const cases = [
    ["machine: {nodeLabels: {a: b}}", doc("KubeNodeConfig", "labels: {a: b}")],
    ["machine: {kubelet: {extraArgs: {v: '2'}}}", doc("KubeletConfig", "extraArgs: {v: '2'}")],
    ["cluster: {network: {cni: {name: none}}}", doc("KubeFlannelCNIConfig", "$patch: delete")],
    ["cluster: {apiServer: {certSANs: [a]}}", doc("KubeAPIServerConfig", "certExtraSANs: [a]")],
    [
      "cluster: {inlineManifests: [{name: a, contents: b}]}",
      doc("KubeInlineManifestConfig", "name: a, manifest: b"),
    ],
  ] as const;
  for (const [old, recent] of cases) {
    strictEqual(applyConvertedPatches(base, [recent], { minor: 13 }), applyPatches(base, [old]));
  }
});

Deno.test("a control plane keeps its role and its taint when a patch replaces its labels", () => {
  const config = applyConvertedPatches(baseOf("controlplane", "v1.13"), [
    `machine: {nodeLabels: ${DELETE}}`,
    doc("KubeNodeConfig", "labels: {a: b}"),
  ]);
  doesNotMatch(config, /KubeNodeConfig|allowScheduling/);
  match(config, /nodeLabels:\n +a: b\n\w/);
});

Deno.test("a setting without a v1alpha1 form stays a document, or names the contract", () => {
  const base = baseOf("controlplane", "v1.13");
  const backend = applyConvertedPatches(base, [
    doc("KubeFlannelCNIConfig", "backendType: host-gw"),
  ]);
  deepStrictEqual(errorsOf(backend), []);
  deepStrictEqual(changedSettings(base, backend).map(({ id }) => id), [
    "KubeFlannelCNIConfig.backendType",
  ]);
  match(errorsOf(backend, "v1.13").join(), /requires Talos 1\.14/);
  const probes = applyConvertedPatches(base, [doc("KubeAPIServerConfig", "startupProbes: false")]);
  const advice = adviseOnConflicts(loadConfig(probes));
  match(
    errorsOf(probes).map((error) => advice.get(error)).join(),
    /cluster set CLUSTER --contract/,
  );
});

Deno.test("raising the contract changes only the settings that have new defaults", () => {
  const changes = changedSettings(baseOf("worker", "v1.13"), WORKER);
  deepStrictEqual(
    changes.map(({ id }) => id).filter((id) =>
      /kubelet|network|Kube(?:let|Net|Prism|Node)|Resolver|hostDNS|DiscoveryS/.test(id)
    ),
    [],
  );
});

Deno.test("extraMounts changes no other setting of the kubelet", () => {
  const config = applyConvertedPatches(WORKER, [
    "machine: {kubelet: {extraMounts: [{destination: /var/a, source: /var/a}]}}",
  ]);
  deepStrictEqual(changedSettings(WORKER, config).map(({ id }) => id), [
    "machine.kubelet.extraMounts",
  ]);
});

Deno.test("the node mask flag takes the form that Talos 1.14 allows", () => {
  const flag = "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size: 25}}}";
  const maskOf = (base: string, minor: number) =>
    applyConvertedPatches(base, [flag], { minor }).match(/\S*mask\S* \S+/gi)?.join();
  const old = baseOf("controlplane", "v1.13");
  strictEqual(maskOf(CONTROL_PLANE, 14), "nodeCIDRMaskSizeIPv4: 25");
  strictEqual(maskOf(old, 14), 'node-cidr-mask-size-ipv4: "25"');
  strictEqual(maskOf(old, 13), 'node-cidr-mask-size: "25"');
});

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
      /move machine.features.imageCache .* "kind: ImageCacheConfig"/,
      "machine: {features: {imageCache: {localEnabled: true}}}",
      doc("ImageCacheConfig", "local: {enabled: true}"),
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
    applyConvertedPatches(base, patches).match(/\w\.org/g)?.join(" ");
  strictEqual(domainsAfter(older("b.org"), older("c.org")), "a.org b.org c.org");
  strictEqual(domainsAfter(older("b.org"), base.replace("a.org", "c.org")), "c.org");
});

Deno.test("cluster.discovery also applies to a cluster that has only the embedded service", () => {
  const cases = [
    ["enabled: false", []],
    ["enabled: true", [EMBEDDED_DISCOVERY_URL]],
    ["registries: {service: {endpoint: 'https://a.org/'}}", ["https://a.org"]],
  ] as const;
  for (const version of ["v1.13", "v1.14"]) {
    for (const [fields, endpoints] of cases) {
      const config = applyConvertedPatches(baseOf("worker", version, false), [
        embeddedDiscoveryPatch(parseContract(version)),
        `cluster: {discovery: {${fields}}}`,
      ]);
      deepStrictEqual(errorsOf(config), [], `${version} ${fields}`);
      deepStrictEqual(discoveryEndpointsOf(parseDocuments(config)), endpoints);
    }
  }
});

Deno.test("a patch for etcd takes the form that the configuration has", () => {
  const settings = "extraArgs: {election-timeout: '5000'}, advertisedSubnets: [192.0.2.0/24]";
  const [field, document] = [`cluster: {etcd: {${settings}}}`, doc("EtcdMemberConfig", settings)];
  const removals = [
    `cluster: {etcd: {extraArgs: {election-timeout: ${DELETE}}}}`,
    doc("EtcdMemberConfig", `extraArgs: {election-timeout: ${DELETE}}`),
  ];
  for (
    const [contract, own] of [["v1.13", field], ["v1.14", field], ["v1.15", document]] as const
  ) {
    const base = baseOf("controlplane", contract);
    for (const patch of [field, document]) {
      const patched = applyConvertedPatches(base, [patch], { minor: 15 });
      strictEqual(patched, applyPatches(base, [own]), `${contract} ${patch}`);
      deepStrictEqual(errorsOf(patched, "v1.15"), []);
      deepStrictEqual(changedSettings(base, patched).length, 2);
      for (const removal of removals) {
        const removed = applyConvertedPatches(base, [patch, removal], { minor: 15 });
        const { extraArgs, advertisedSubnets } = etcdSettingsOf(parseDocuments(removed));
        deepStrictEqual([extraArgs, advertisedSubnets], [{}, ["192.0.2.0/24"]]);
      }
    }
  }
  const worker = baseOf("worker", "v1.15");
  strictEqual(applyConvertedPatches(worker, [document]), worker);
});

Deno.test("a setting of Talos 1.15 is not written into a v1alpha1 section that lacks it", () => {
  const patch = doc("ResolverConfig", "hostDNS: {enabled: true, logLevel: warn}");
  const patched = applyConvertedPatches(baseOf("worker", "v1.13"), [patch], { minor: 15 });
  match(patched, /kind: ResolverConfig\n[^]*logLevel: warn/);
  deepStrictEqual(errorsOf(patched, "v1.15"), []);
});
