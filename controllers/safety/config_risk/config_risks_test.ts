// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { KMS_ENDPOINT, SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { type ConfigRiskFacts, findConfigRisks } from "./config_risks.ts";
import { summarizeRedacted } from "./summary.ts";
import { assumedVolumesOf } from "./volume_record.ts";
import { configOf, document, risksOf } from "./testing.ts";

const KMS = `{slot: 0, kms: {endpoint: "${KMS_ENDPOINT}"}}`;
const luks = (...keys: string[]) => `{provider: luks2, keys: [${keys}]}`;
const passphrase = (text: string, slot = 0) => `{slot: ${slot}, static: {passphrase: ${text}}}`;
const VOLUME_FORMS: Record<string, (encryption: string) => string> = {
  STATE: (encryption) => `machine: {systemDiskEncryption: {state: ${encryption}}}`,
  EPHEMERAL: (encryption) => document("VolumeConfig", `name: EPHEMERAL, encryption: ${encryption}`),
  "u-data": (encryption) => document("UserVolumeConfig", `name: data, encryption: ${encryption}`),
};
const USER_VOLUME = document("UserVolumeConfig", "name: data");

Deno.test("a volume must keep its encryption and one stored key, in every form", () => {
  for (const [id, form] of Object.entries(VOLUME_FORMS)) {
    const keys = (...list: string[]) => [USER_VOLUME, form(luks(...list))];
    for (const key of [KMS, passphrase("a"), "{slot: 0, nodeID: {}}", "{slot: 0, tpm: {}}"]) {
      match(risksOf([USER_VOLUME], keys(key)), new RegExp(`^refused: Talos cannot encrypt ${id}`));
      match(risksOf(keys(key), [USER_VOLUME]), new RegExp(`^refused: Talos cannot decrypt ${id}`));
      for (const other of [passphrase("b"), passphrase("a", 1)]) {
        match(risksOf(keys(key), keys(other)), /^refused: \S+ would keep none of the keys/);
      }
      strictEqual(risksOf(keys(key), keys(key, passphrase("b", 1))), "");
      strictEqual(risksOf(keys(key, passphrase("b", 1)), keys(passphrase("b", 1))), "");
    }
  }
  const salted = document(
    "UserVolumeConfig",
    `name: data, encryption: ${luks("{slot: 0, nodeID: {}, lockToState: true}")}`,
  );
  match(risksOf([salted], [salted.replace("true", "false")]), /would keep none/);
  const ext4 = document("UserVolumeConfig", "name: data, filesystem: {type: ext4}");
  match(risksOf([USER_VOLUME], [ext4]), /^refused: Talos cannot convert u-data from xfs to ext4/);
  strictEqual(risksOf([], [salted]), "");
  match(risksOf([salted], []), /^doubtful: the UserVolumeConfig "data" is removed[^\n]*$/);
});

Deno.test("moving a key to another document, or fixing what a disk never got, is no risk", () => {
  const old = `machine: {systemDiskEncryption: {state: ${luks(passphrase("a"))}}}`;
  const moved = document("VolumeConfig", `name: STATE, encryption: ${luks(passphrase("a"))}`);
  strictEqual(risksOf([old], [moved]), "");
  const volumes = {
    applied: configOf([old]).volumes,
    actual: assumedVolumesOf(configOf([]).volumes, false),
  };
  strictEqual(risksOf([old], [], { volumes }), "");
  strictEqual(risksOf([old], [old, "machine: {nodeLabels: {a: b}}"], { volumes }), "");
});

Deno.test("a tpm key needs a Secure Boot image", () => {
  const state = (
    ...keys: string[]
  ) => [`machine: {systemDiskEncryption: {state: ${luks(...keys)}}}`];
  const tpm = "{slot: 1, tpm: {}}";
  match(risksOf(state(KMS), state(KMS, tpm), { isUnsigned: true }), /^doubtful: .*Secure Boot/);
  strictEqual(risksOf(state(KMS), state(KMS, tpm)), "");
  strictEqual(risksOf(state(KMS, tpm), state(KMS, tpm), { isUnsigned: true }), "");
  match(
    risksOf([], state(tpm), { isUnsigned: true, volumes: undefined }),
    /^refused: .*Secure Boot/,
  );
});

Deno.test("the KMS must be exempt from an HTTPS proxy", () => {
  const encrypted = `machine: {systemDiskEncryption: {state: ${luks(KMS)}}}`;
  const proxy = 'https_proxy: "http://proxy:3128"';
  const check = (exceptions: string) =>
    risksOf([encrypted], [encrypted, `machine: {env: {${proxy}, no_proxy: "${exceptions}"}}`]);
  for (const exempt of ["*", "a, fdae:41e4:649b:9303::/64", "fc00::/7", "fdae:41e4:649b:9303::1"]) {
    strictEqual(check(exempt), "");
  }
  for (const other of ["", "10.0.0.0/8,.local", "fe80::/10", "::/999"]) {
    match(check(other), /^refused: no_proxy .* through its HTTPS proxy/);
  }
  match(
    risksOf([encrypted], [encrypted, document("EnvironmentConfig", `variables: {${proxy}}`)]),
    /no_proxy/,
  );
});

const BLOCK = document("NetworkDefaultActionConfig", "ingress: block");

function rule(name: string, protocol: string, ports: string, ingress = "{subnet: 10.0.0.0/16}") {
  return document(
    "NetworkRuleConfig",
    `name: ${name}, portSelector: {protocol: ${protocol}, ports: [${ports}]}, ingress: [${ingress}]`,
  );
}

Deno.test("a firewall must admit the other machines", () => {
  const portsOf = (before: string[], after: string[], facts = {}) =>
    risksOf(before, after, facts).match(/\d+(?=\/(?:tcp|udp))/g)?.join(" ");
  const apis = rule("apis", "tcp", "6443, 50000-50001");
  const all = [BLOCK, apis, rule("rest", "tcp", "2379-2380, 10250"), rule("cni", "udp", "4789")];
  strictEqual(portsOf([], [BLOCK, apis]), "2379 2380 10250 4789");
  strictEqual(portsOf([], all), undefined);
  strictEqual(portsOf(all, all.slice(0, 3)), "4789");
  const ownCni = [...all.slice(0, 3), "cluster: {network: {cni: {name: none}}}"];
  strictEqual(portsOf([], ownCni), undefined);
  strictEqual(portsOf([], [BLOCK], { peers: [] }), undefined);
  strictEqual(portsOf([], [BLOCK, "machine: {network: {kubespan: {enabled: true}}}"]), "51820");
  strictEqual(portsOf([BLOCK], [BLOCK, apis]), undefined);
  strictEqual(
    portsOf([], [rule("a", "tcp", "6443", "{subnet: 10.0.0.0/16, except: 10.0.1.0/24}")]),
    "6443",
  );
  strictEqual(portsOf([], [rule("a", "tcp", "2380", "{subnet: 192.168.0.0/24}")]), undefined);
  strictEqual(portsOf([], [apis, rule("b", "tcp", "6443", "{subnet: 172.16.0.0/12}")]), "6443");
});

Deno.test("a firewall must admit the server through a gRPC tunnel", () => {
  const link = (query: string) =>
    document("SideroLinkConfig", `apiUrl: "grpc://a.test:8090?${query}"`);
  const [udp, grpc] = [link("jointoken=t"), link("grpc_tunnel=true&jointoken=t")];
  const check = (before: string[], after: string[], facts: Partial<ConfigRiskFacts> = {}) =>
    risksOf(before, after, { peers: [], ...facts });
  const members = rule("members", "tcp", "6443, 50000");
  const server = rule("server", "tcp", "6443, 50000", `{subnet: "${SERVER_TUNNEL_ADDRESS}/128"}`);
  const refused = /^refused: the firewall blocks 50000\/tcp, 6443\/tcp for the server/;
  match(check([grpc], [grpc, BLOCK, members]), refused);
  match(check([grpc], [grpc, members]), refused);
  match(check([udp, BLOCK], [grpc, BLOCK]), refused);
  match(check([grpc, BLOCK], [grpc, BLOCK], { volumes: undefined }), refused);
  strictEqual(check([grpc], [grpc, BLOCK, members, server]), "");
  strictEqual(check([udp], [udp, BLOCK, members]), "");
  strictEqual(check([grpc, BLOCK], [grpc, BLOCK, members]), "");
});

Deno.test("a running cluster keeps its subnets, domain, CNI and issuer", () => {
  const flannel = document("KubeFlannelCNIConfig", "backendType: vxlan");
  const forms = [
    (fields: string) => `cluster: {network: {${fields}}}`,
    (fields: string) => `${document("KubeNetworkConfig", fields)}\n---\n${flannel}`,
  ];
  for (const form of forms) {
    for (
      const fields of [
        "serviceSubnets: [10.112.0.0/12]",
        "podSubnets: [10.42.0.0/16]",
        "dnsDomain: a.local",
      ]
    ) {
      const changed = [form(fields)];
      match(risksOf([], changed), /^doubtful: the .* changes from/);
      match(risksOf(changed, []), /^doubtful: the .* changes from/);
      strictEqual(risksOf([], changed, { controlPlanes: undefined }), "");
      strictEqual(risksOf(changed, [], { controlPlanes: [configOf([])] }), "");
      strictEqual(risksOf(changed, [], { beforeLastChange: configOf([]).redacted }), "");
    }
    strictEqual(
      risksOf([], [
        form('serviceSubnets: [10.96.0.0/11, "fd00::/108"], podSubnets: [10.244.0.0/15]'),
      ]),
      "",
    );
    match(risksOf([], [form('serviceSubnets: ["fd00::/108", 10.96.0.0/12]')]), /service subnet/);
  }
  const ownCni = ["cluster: {network: {cni: {name: none}}}"];
  match(risksOf(ownCni, []), /the CNI changes from your own to Flannel/);
  match(risksOf([], ownCni), /from Flannel to your own: .* all nodes at once/);
  strictEqual(risksOf(ownCni, [], { runsFlannel: true }), "");
  const issuers = (
    list: string,
  ) => [`cluster: {apiServer: {extraArgs: {service-account-issuer: [${list}]}}}`];
  match(risksOf([], issuers('"https://b.test"')), /issuer changes/);
  strictEqual(risksOf([], issuers('"https://b.test", "https://a.test:6443"')), "");
});

const file = (path: string, op = "create") =>
  `machine: {files: [{path: ${path}, op: ${op}, content: a}]}`;
const podSecurity = (fields: string) =>
  `cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {${fields}}}]}}`;

const UNUSABLE: readonly (readonly [string, RegExp])[] = [
  [
    'machine: {network: {nameservers: ["10.0.0"]}}',
    /^doubtful: machine.network.nameservers has "10.0.0"/,
  ],
  [file("/etc/motd"), /^refused: machine.files creates "\/etc\/motd"/],
  [file("/variable"), /^refused/],
  [file("/var/a", "write"), /^refused: .*op create, append or overwrite/],
  [
    document(
      "KubeAuditPolicyConfig",
      "configuration: {rules: [{level: Metadata, omitStage: [RequestReceived]}]}",
    ),
    /^refused: .*rules\[0\].omitStage is not a known field \(did you mean omitStages/,
  ],
  [
    "cluster: {apiServer: {auditPolicy: {rules: [{level: None, users: admin}]}}}",
    /^refused: .*users must be a list/,
  ],
  [
    podSecurity("defaults: {enforce: basline}"),
    /^refused: .*one of privileged, baseline, restricted/,
  ],
  [podSecurity("exemptions: {namespaces: [kube-system, kube-system]}"), /^refused: .*twice/],
  ["cluster: {scheduler: {resources: {limits: {memory: 1GB}}}}", /^refused: .*a quantity/],
  ['machine: {kubelet: {extraConfig: {maxPods: "250"}}}', /^refused: .*a whole number/],
  [document("KubeletConfig", "config: {maxPod: 250}"), /^doubtful: .*did you mean maxPods/],
];

Deno.test("a value that Talos cannot use is a risk once, and its removal is none", () => {
  for (const [patch, expected] of UNUSABLE) {
    match(risksOf([], [patch]), expected);
    strictEqual(
      risksOf([patch], [patch, "machine: {nodeLabels: {a: b}}"]) + risksOf([patch], []),
      "",
    );
    const ofNewMachine = risksOf([patch], [patch], { volumes: undefined });
    strictEqual(ofNewMachine !== "", expected.source.startsWith("^refused"), patch);
  }
  const usable = [
    file("/var/a"),
    file("/etc/cri/conf.d/20-customization.part"),
    file("/etc/nfsmount.conf", "overwrite"),
    'machine: {network: {nameservers: [1.1.1.1, "2606:4700::1111"]}}',
    "machine: {kubelet: {extraConfig: {maxPods: 250, imageMaximumGCAge: 168h, featureGates: {A: true}}}}",
    "cluster: {apiServer: {resources: {requests: {cpu: 0.5, memory: 1Gi}}}}",
  ];
  strictEqual(risksOf([], usable), "");
});

Deno.test("a value from a secret is checked, and never shown", () => {
  const patches = ['machine: {network: {nameservers: ["$(secret:@s)"]}}'];
  const good = configOf(patches, { value: "10.0.0.1", version: 1 });
  const bad = configOf(patches, { value: "10.77.0", version: 2 });
  const risks = findConfigRisks({ wanted: bad, applied: summarizeRedacted(good.redacted) });
  match(risks[0]?.reason.message ?? "", /nameservers gets a value from a secret/);
  doesNotMatch(JSON.stringify(risks), /10\.77/);
  deepStrictEqual(findConfigRisks({ wanted: good, applied: configOf([]) }), []);
  deepStrictEqual(findConfigRisks({ wanted: bad, applied: summarizeRedacted(bad.redacted) }), []);
});

Deno.test("an authentication document that Talos ignores is a risk, but stops no later change", () => {
  const old = "cluster: {apiServer: {image: a.test/api:v1.34.1}}";
  const current = document("KubeAPIServerConfig", "image: a.test/api:v1.34.1");
  const added = document("KubeAuthenticationConfig", "configuration: {jwt: []}");
  match(risksOf([old], [old, added]), /^doubtful: .*cluster set CLUSTER --contract/);
  strictEqual(risksOf([current], [current, added]), "");
  strictEqual(risksOf([old, added], [old, added, "machine: {nodeLabels: {a: b}}"]), "");
});
