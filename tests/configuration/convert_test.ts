// SPDX-License-Identifier: AGPL-3.0-or-later

// Talos's own library accepts a converted configuration, and reads the same settings from it.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { migrateConfig } from "../../talos/config/convert/migration.ts";
import { newBundle, renderConfig } from "../../talos/config/convert/testing.ts";
import { askMachinery, buildMachinery } from "./machinery.ts";

const build = await buildMachinery();
const [bundle, other] = [await newBundle(), await newBundle()];

const OF_ALL_NODES = [
  "machine: {}",
  `machine:
  network: {hostname: a.example.org, nameservers: [192.0.2.53], searchDomains: [example.org], disableSearchDomain: true}
  time: {servers: [ntp.example.org], bootTimeout: 2m}
  sysctls: {vm.swappiness: "1"}
  sysfs: {kernel.mm.ksm.run: "1"}
  udev: {rules: ['SUBSYSTEM=="drm", MODE="0660"']}
  kernel: {modules: [{name: nbd, parameters: [a=1]}, {name: drbd}]}
  baseRuntimeSpecOverrides: {process: {rlimits: []}}
  nodeLabels: {a.org/b: c}
  nodeAnnotations: {d: e}
  nodeTaints: {f: "g:NoSchedule"}
  kubelet: {extraArgs: {v: "2"}, extraConfig: {maxPods: 200}, clusterDNS: [10.96.0.9], registerWithFQDN: true, nodeIP: {validSubnets: [192.0.2.0/24]}, credentialProviderConfig: {providers: []}, extraMounts: []}`,
  "machine: {network: {kubespan: {enabled: true}}, time: {disabled: true}}",
  "machine: {network: {kubespan: {enabled: true, mtu: 1400, harvestExtraEndpoints: true, filters: {endpoints: [0.0.0.0/0]}}}, time: {servers: [/dev/ptp0]}}",
  "machine: {time: {bootTimeout: 1m}, features: {kubePrism: {enabled: false}, hostDNS: {enabled: false, forwardKubeDNSToHost: false}}}",
  "machine: {kubelet: {extraMounts: [{destination: /var/a, source: /var/a, type: bind}], nodeIP: {validSubnets: [192.0.2.0/24]}}}",
  "machine: {seccompProfiles: [{name: a.json, value: {defaultAction: SCMP_ACT_LOG}}]}",
  "machine: {time: {servers: [ntp.example.org, /dev/ptp0]}}",
  "machine: {kubelet: {disableManifestsDirectory: false}}",
  "cluster: {allowSchedulingOnControlPlanes: true, network: {cni: {name: none}}, proxy: {disabled: true}, coreDNS: {disabled: true}}",
  "cluster: {network: {cni: {name: custom, urls: ['https://example.org/cni.yaml']}, podSubnets: {$patch: delete}}}",
  "cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [--iface=eth1]}}}, controlPlane: {localAPIServerPort: 443}}",
  "cluster: {discovery: {enabled: false}}",
  "cluster: {discovery: {registries: {kubernetes: {$patch: delete}}}}",
  "cluster: {discovery: {registries: {service: {endpoint: 'https://discovery.example.org/'}}}}",
  `cluster: {acceptedCAs: [{crt: ${btoa(other.certs.k8s.crt)}}]}`,
];

const OF_CONTROL_PLANES = [
  `machine:
  controlPlane: {scheduler: {disabled: true}}
  features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ["os:reader"], allowedKubernetesNamespaces: [a]}}
cluster:
  apiServer: {certSANs: [api.example.org], env: {A: b}, extraArgs: {v: "2"}, resources: {requests: {cpu: 1}}}
  controllerManager: {extraArgs: {bind-address: 0.0.0.0}}
  inlineManifests: [{name: a, contents: "kind: Namespace"}]`,
  "machine: {features: {kubernetesTalosAPIAccess: {enabled: true}}}",
  "cluster: {etcd: {image: 'etcd:v3.7.5', extraArgs: {election-timeout: '5000'}, advertisedSubnets: [192.0.2.0/24]}}",
  "cluster: {etcd: {subnet: 192.0.2.0/24}}",
  "cluster: {apiServer: {extraArgs: {oidc-issuer-url: 'https://id.example.org'}}}",
  "cluster: {apiServer: {extraVolumes: [{hostPath: /var/a, mountPath: /a}]}, proxy: {extraArgs: {v: '2'}}}",
  "cluster: {apiServer: {admissionControl: {$patch: delete}, auditPolicy: {$patch: delete}}}",
];

/** The getters whose results differ although Talos does the same. */
const OF_THE_FORM = [
  // `migration_test.ts` checks that these documents say what the v1alpha1 form implies.
  /^K8s(?:Authentication|Authorizer|EtcdEncryption)Config/,
  /^K8sAPIServerConfig.(?:UseAuthenticationConfig|InjectDefaultAuthorizers)/,
  /^K8sProxyConfig.UseConfigFile/,
  // These read only the v1alpha1 form. Controllers call the getters that read both.
  /^Machine.(?:Sysctls|Sysfs)|^Cluster.(?:Discovery|SecretboxEncryptionSecret)/,
  /^DiscoveryServiceConfigs.0.Name/,
  // With the document, Talos mounts its CA bundle into the API server.
  /^K8sAPIServerConfig.ExtraVolumes.0.(?:Name = ca-roots|\w+ = \/etc\/ssl\/certs|ReadOnly)/,
];

function settingsOf(role: string, effects: Readonly<Record<string, string>> = {}): string[] {
  const unused = [
    ...OF_THE_FORM,
    ...role === "worker" ? [/^K8sFlannelCNIConfig/] : [],
    ..."NetworkHostnameConfig.Hostname" in effects ? [/^NetworkHostnameConfig.AutoHostname/] : [],
  ];
  return Object.entries(effects).map(([path, value]) => `${path} = ${value}`)
    .filter((line) => !unused.some((pattern) => pattern.test(line)));
}

Deno.test("a converted configuration has the same effects in Talos's library (needs go)", {
  ignore: build.program === undefined,
}, async () => {
  ok(build.program);
  const cases = [
    ...OF_ALL_NODES.map((patch) => ["worker", patch] as const),
    ...[...OF_ALL_NODES, ...OF_CONTROL_PLANES].map((patch) => ["controlplane", patch] as const),
  ];
  const answers = await askMachinery(
    build.program,
    cases.flatMap(([role, patch]) => {
      const config = renderConfig(bundle, role, [patch], "v1.11.5");
      return [config, migrateConfig(config, "1.15.0").config].map((each) => ({
        config: each,
        effects: true,
      }));
    }),
  );
  const differences = cases.flatMap(([role, patch], at) => {
    const [before, after] = answers.slice(2 * at);
    strictEqual(after?.loadError ?? after?.validationError, undefined, patch);
    const [old, next] = [before, after].map((each) => new Set(settingsOf(role, each?.effects)));
    ok(old && next && old.size > 30);
    return [
      ...old.difference(next).values().map((line) => `${role} ${at} loses ${line}`),
      ...next.difference(old).values().map((line) => `${role} ${at} gains ${line}`),
    ];
  });
  deepStrictEqual(differences, []);
});
