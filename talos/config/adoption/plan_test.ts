// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import { contractOf, formatContract } from "../contract.ts";
import { generateConfig } from "../generate/generate.ts";
import type { MachineType } from "../generate/input.ts";
import { applyPatches } from "../patch/patch.ts";
import { generateBundle } from "../secrets/bundle.ts";
import { beforeAdoption, withJoinDocuments, withoutJoinDocuments } from "./join_documents.ts";
import { planAdoption } from "./plan.ts";
import { assertReproduces, JOIN, machinesOf } from "./testing.ts";

const BUNDLE = await generateBundle({ contract: contractOf(1, 6), nowMs: Date.now() });

function configOf(machineType: MachineType, patches: readonly string[] = [], minor = 12): string {
  const base = generateConfig({
    bundle: BUNDLE,
    clusterName: "prod",
    endpoint: "https://192.0.2.10:6443",
    kubernetesVersion: "1.34.1",
    contract: contractOf(1, minor),
    machineType,
    options: { installDisk: "/dev/sda", installImage: "ghcr.io/siderolabs/installer:v1.12.0" },
  });
  return applyPatches(base, patches);
}

function planOf(configs: readonly string[], talosVersion = "1.12.6") {
  return planAdoption(machinesOf(configs, talosVersion), JOIN);
}

function document(kind: string, fields: object): string {
  return JSON.stringify({ apiVersion: "v1alpha1", kind, ...fields });
}

const NO_CNI = "cluster: {network: {cni: {name: none}}}";
const hostname = (hostname: string) => document("HostnameConfig", { auto: "off", hostname });

Deno.test("planAdoption() finds the secrets and the contract of unpatched machines", () => {
  for (const [minor, found] of [[6, 6], [7, 7], [9, 11], [12, 12], [13, 13], [14, 14]] as const) {
    const configs = [configOf("controlplane", [], minor), configOf("worker", [], minor)];
    const plan = planOf(configs, "1.14.0");
    assert.equal(formatContract(plan.contract), `v1.${found}`);
    assert.deepEqual([plan.patches, plan.blockers, plan.bundle], [[], [], BUNDLE]);
    assert.equal(plan.kubernetesVersion, "1.34.1");
  }
});

Deno.test("planAdoption() lifts shared settings to the cluster and the machine set", () => {
  const servers = (...servers: string[]) => JSON.stringify({ machine: { time: { servers } } });
  const exempt = "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: " +
    "{exemptions: {namespaces: [rook]}}}]}}";
  const plan = planOf([
    configOf("controlplane", [NO_CNI, exempt, servers("a", "b"), hostname("cp-1")]),
    configOf("controlplane", [NO_CNI, exempt, servers("a", "b"), hostname("cp-2")]),
    configOf("worker", [NO_CNI, servers("a", "c"), hostname("w-1")]),
  ]);
  assertReproduces(plan);
  const head = "apiVersion: v1alpha1\nkind: HostnameConfig\n";
  assert.deepEqual(plan.patches.map((each) => [each.machineId ?? each.machineType, each.text]), [
    [
      undefined,
      `machine:\n  time:\n    servers:\n      - a\ncluster:\n  network:\n    cni:\n      name: none\n---\n${head}auto: 'off'\n`,
    ],
    [
      "controlplane",
      "machine:\n  time:\n    servers:\n      - b\ncluster:\n  apiServer:\n    admissionControl:\n" +
      "      - name: PodSecurity\n        configuration:\n          exemptions:\n" +
      "            namespaces:\n              - rook\n",
    ],
    ["worker", "machine:\n  time:\n    servers:\n      - c\n"],
    ["id-1", `${head}hostname: cp-1\n`],
    ["id-2", `${head}hostname: cp-2\n`],
    ["id-3", `${head}hostname: w-1\n`],
  ]);
});

Deno.test("planAdoption() shares no address, and no control plane setting with future workers", () => {
  const own = "{machine: {network: {interfaces: [{interface: eth0, addresses: [192.0.2.1/24]}]}, " +
    "kubelet: {nodeIP: {validSubnets: [192.0.2.1/32]}}}}";
  const scheduling = "cluster: {allowSchedulingOnControlPlanes: true}";
  const { patches } = planOf([configOf("controlplane", [NO_CNI, scheduling, own])]);
  assert.deepEqual(
    patches.map((each) => [each.machineId ?? each.machineType, each.text.match(/^ {2}\w+/gm)]),
    [
      [undefined, ["  network"]],
      ["controlplane", ["  allowSchedulingOnControlPlanes"]],
      ["id-1", ["  kubelet", "  network"]],
    ],
  );
});

Deno.test("planAdoption() hides credentials in the shown patches", () => {
  const auth = document("RegistryAuthConfig", { name: "r.example", username: "u", password: "pw" });
  const [patch] = planOf([configOf("controlplane", [auth])]).patches;
  assert.match(patch?.text ?? "", /password: pw\n/);
  assert.match(patch?.shown ?? "", /username: u\npassword: \$\(secret:adopted-password\)\n/);
});

Deno.test("planAdoption() names each setting that it cannot carry over", () => {
  const accepted = `machine: {acceptedCAs: [{crt: ${btoa(BUNDLE.certs.etcd.crt)}}]}`;
  const kms = "machine: {systemDiskEncryption: {state: {provider: luks2, keys: " +
    "[{slot: 0, kms: {endpoint: 'https://old.example:443'}}]}}}";
  const link = document("SideroLinkConfig", { apiUrl: "https://old.example?jointoken=x" });
  const plan = planOf([
    configOf("controlplane"),
    configOf("worker", [accepted]),
    configOf("worker", ["cluster: {controlPlane: {endpoint: 'https://other:6443'}}"]),
    configOf("worker", [kms, link, "machine: {install: {diskSelector: {size: '> 1GB'}}}"]),
    configOf("controlplane", ["machine: {type: init}"]),
  ]);
  const heads = (findings: typeof plan.notes) =>
    findings.map(({ message, machines }) => `${/^[\w.]+/.exec(message)} ${machines}`);
  assert.deepEqual(heads(plan.blockers), [
    "machine.acceptedCAs node-2",
    "cluster.controlPlane.endpoint node-3",
    "machine.systemDiskEncryption.state.keys.0.kms.endpoint node-4",
    "machine.type node-5",
  ]);
  assert.deepEqual(heads(plan.notes), [
    "machine.install.image node-1,node-2,node-3,node-4,node-5",
    "machine.install.disk node-4",
    "SideroLinkConfig node-4",
  ]);
});

Deno.test("planAdoption() refuses disks that a KMS in the tunnel has sealed", () => {
  const keys = `[{slot: 0, kms: {endpoint: '${KMS_ENDPOINT}'}}, {slot: 1, tpm: {}}]`;
  const patch = `machine: {systemDiskEncryption: {state: {provider: luks2, keys: ${keys}}}}`;
  const [blocker] = planOf([configOf("controlplane", [patch])]).blockers;
  assert.match(blocker?.message ?? "", /^machine.systemDiskEncryption.state.keys.0.kms.endpoint /);
});

Deno.test("planAdoption() refuses a node without IPv6", () => {
  const patch = 'machine: {sysctls: {net.ipv6.conf.all.disable_ipv6: "1"}}';
  const [blocker] = planOf([configOf("controlplane", [patch])]).blockers;
  assert.match(blocker?.message ?? "", /disable_ipv6 turns IPv6 off, which the tunnel /);
});

Deno.test("planAdoption() reports a configuration that no patch reproduces", () => {
  const twice = configOf("controlplane", [], 11).replace(
    "    network: {}\n",
    "    network: {interfaces: [{interface: eth0, mtu: 1400}, {interface: eth0, dhcp: true}]}\n",
  );
  assert.match(
    planOf([twice]).blockers[0]?.message ?? "",
    /^machine.network.interfaces has a value/,
  );
});

Deno.test("planAdoption() refuses kernel arguments that a contract of 1.14 cannot keep", () => {
  const patches = [
    "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, $patch: delete}",
    "machine: {install: {disk: /dev/sda, extraKernelArgs: [mitigations=off]}}",
  ];
  const [blocker] = planOf([configOf("controlplane", patches, 14)], "1.14.0").blockers;
  assert.match(blocker?.message ?? "", /^machine.install.extraKernelArgs cannot be kept/);
});

Deno.test("planAdoption() refuses machines that are not one cluster with one version", () => {
  const machines = machinesOf([configOf("controlplane"), configOf("worker")], "1.12.6");
  const planWith = (change: object) => () =>
    planAdoption(machines.map((each, index) => index === 0 ? each : { ...each, ...change }), JOIN);
  assert.throws(planWith({ id: "id-1" }), /node-1 and node-2 have the same UUID, id-1/);
  assert.throws(planWith({ talosVersion: "1.12.5" }), /1.12.6 \(node-1\), 1.12.5 \(node-2\)/);
  const older = configOf("worker").replace("v1.34.1", "v1.33.4");
  assert.throws(planWith({ config: older }), /Kubernetes versions.*1.33.4 \(kubelet on node-2\)/);
  assert.throws(planWith({ config: "machine: {typo: 1}" }), /configuration of node-2/);
  assert.throws(() => planOf([configOf("worker")]), /none of the nodes is a control plane/);
});

Deno.test("withJoinDocuments() can be repeated, and is undone byte for byte", () => {
  const old = "apiVersion: v1alpha1\nkind: SideroLinkConfig\napiUrl: https://old.example\n";
  const own = `# Hand-written.\n${configOf("worker")}`.trimEnd();
  for (const config of [own, `${old}---\n${own}`]) {
    const joined = withJoinDocuments(config, JOIN);
    assert.ok(joined.endsWith(`${JOIN}---\n${own}`) && !joined.includes("old.example"));
    assert.equal(withJoinDocuments(joined, JOIN), joined);
    assert.equal(beforeAdoption(joined), config);
  }
  const windows = `---\r\n${own.replaceAll("\n", "\r\n")}\r\n--- # next\r\n${old}`;
  assert.equal(withoutJoinDocuments(windows).includes("SideroLinkConfig"), false);
});

/** Patches that set, append, delete and reorder. A small range of values makes machines agree. */
function randomPatches(random: () => number, role: MachineType, minor: number): string[] {
  const pick = <T>(...values: T[]): T => values[Math.floor(random() ** 3 * values.length)] as T;
  const word = () => pick("a", "b", "c");
  const any = () =>
    pick<unknown>(word(), [word()], { [word()]: 1 }, { a: [word()] }, {}, [], 0, false);
  const gone = { $patch: "delete" };
  const api = (apiServer: object) => ({ cluster: { apiServer } });
  const main = minor > 13 ? [] : [
    {
      machine: {
        kubelet: { extraConfig: { x: any(), y: any() }, extraArgs: { v: pick("2", "") } },
      },
    },
    { machine: { time: { servers: [word(), word()] }, sysctls: { [`k.${word()}`]: word() } } },
    { machine: { network: { interfaces: [{ interface: `eth${word()}`, dhcp: true }] } } },
    {
      machine: { features: { kubePrism: pick<object>(gone, { enabled: false }, { port: 7000 }) } },
    },
    { machine: { registries: { mirrors: { [word()]: { endpoints: [`https://${word()}`] } } } } },
    {
      machine: { files: [{ path: "/var/a", op: "create", permissions: 420, content: "x\n y\n" }] },
    },
    { cluster: { network: { podSubnets: [pick("10.8.0.0/16", "10.9.0.0/16")] } } },
    { cluster: { discovery: { registries: pick<object>(gone, { service: { disabled: true } }) } } },
    ...(role === "worker" ? [] : [
      api({ certSANs: gone }),
      api({ certSANs: [word()] }),
      api({ admissionControl: gone }),
      api({
        admissionControl: [{ name: "PodSecurity", configuration: { defaults: { warn: word() } } }],
      }),
      api({ auditPolicy: { apiVersion: "audit.k8s.io/v1", kind: "Policy", rules: [] } }),
      { machine: { nodeLabels: pick<object>(gone, { [word()]: "" }) } },
    ]),
  ].map((patch) => JSON.stringify(patch));
  const documents = [
    ...(minor < 12 ? [] : [
      pick(document("HostnameConfig", gone), hostname(word())),
      document("StaticHostConfig", { name: pick("10.0.0.1", "10.0.0.2"), hostnames: [word()] }),
      document("StaticHostConfig", { name: pick("10.0.0.3", "10.0.0.1"), hostnames: [word()] }),
      document("VolumeConfig", {
        name: "EPHEMERAL",
        provisioning: { maxSize: pick("9GB", "8GB") },
      }),
    ]),
    ...(minor < 14 ? [] : [
      document("DiscoveryServiceConfig", { name: "default", ...gone }),
      document("DiscoveryServiceConfig", { name: "default", endpoint: `https://${word()}` }),
      document("KubeletConfig", { config: { x: any() } }),
      document("KubeNodeConfig", { labels: { [word()]: word() } }),
    ]),
  ];
  return [...main, ...documents].filter(() => random() < 0.75);
}

Deno.test("planAdoption() reproduces random clusters", () => {
  for (const seed of seeds(12)) {
    const random = seededRandom(seed);
    const minor = [7, 11, 12, 13, 14, 14][Math.floor(random() * 6)] ?? 12;
    const roles = ["controlplane", "worker", "controlplane", "worker"] as const;
    const configs = roles.slice(0, 1 + Math.floor(random() * 4))
      .map((role) => configOf(role, randomPatches(random, role, minor), minor));
    assertReproduces(planOf(configs, `1.${minor}.0`));
  }
});

Deno.test("planAdoption() keeps a document of a newer Talos in a patch, and shows no value of it", () => {
  const future = "apiVersion: v1alpha1\nkind: FutureConfig\nword: hush\nrelease: 1.10\n";
  const configs = [configOf("controlplane", [future], 14)];
  const { blockers, patches } = planOf(configs, "1.14.99");
  assert.deepEqual(blockers, []);
  assert.match(patches.map(({ text }) => text).join(""), /word: hush\nrelease: 1\.10/);
  const refused = JSON.stringify(planOf(configs, "1.14.0").blockers);
  assert.match(refused, /not registered/);
  assert.doesNotMatch(refused, /hush/);
});

const sans = (...certSANs: string[]) => JSON.stringify({ machine: { certSANs } });

Deno.test("planAdoption() derives only the remainder of the given patches, after them", () => {
  const given = [
    { name: "workers", text: sans("b"), machineType: "worker" },
    { name: "all", text: sans("a") },
    { name: "first", text: hostname("one"), machineId: "id-1" },
  ] as const;
  const configs = [
    configOf("controlplane", [sans("a", "c"), hostname("one"), NO_CNI]),
    configOf("worker", [sans("a", "b", "c"), NO_CNI]),
  ];
  const plan = planAdoption(machinesOf(configs, "1.12.6"), JOIN, undefined, given);
  assertReproduces(plan);
  assert.deepEqual(
    plan.patches.map(({ machineId, text }) => [machineId, text.replace(/\s+/g, " ")]),
    [
      [undefined, "cluster: network: cni: name: none "],
      ["id-1", "machine: certSANs: - c "],
      ["id-2", "machine: certSANs: - c "],
    ],
  );
  assert.doesNotMatch(JSON.stringify(plan.notes), /of patch/);
});

Deno.test("planAdoption() names a given patch that a node does not run, or cannot take", () => {
  const machines = machinesOf([configOf("controlplane", [sans("a")])], "1.12.6");
  const planWith = (text: string) => planAdoption(machines, JOIN, undefined, [{ name: "p", text }]);
  const plan = planWith(sans("${NAME}"));
  assertReproduces(plan);
  assert.match(
    plan.notes[0]?.message ?? "",
    /^machine.certSANs of patch "p": the node runs another/,
  );
  assert.throws(() => planWith("machine: {sysctls: {a: {$patch: delete}}}"), /"p" to node-1/);
  assert.throws(
    () => planWith("cluster: {apiServer: {admissionControl: {$$patch: delete}}}"),
    /want a list.*did you mean "\$patch"/,
  );
});

Deno.test("planAdoption() derives nothing for another order of the given documents", () => {
  const texts = ["a", "b"].map((name) =>
    document("ExtensionServiceConfig", { name, environment: ["A=b"] })
  );
  const given = texts.toReversed().map((text) => ({ name: "p", text }));
  const plan = planAdoption(machinesOf([configOf("controlplane", texts)]), JOIN, undefined, given);
  assert.deepEqual([plan.patches, plan.blockers], [[], []]);
});

Deno.test("planAdoption() keeps a field of a newer Talos in a patch, and shows no value of it", () => {
  const configs = [configOf("controlplane", ["machine: {features: {future: hush}}"], 14)];
  const { blockers, patches } = planOf(configs, "1.14.99");
  assert.deepEqual(blockers, []);
  assert.match(patches.map(({ text }) => text).join(""), /future: hush/);
  assert.doesNotMatch(patches.map(({ shown }) => shown).join(""), /hush/);
  assert.match(JSON.stringify(planOf(configs, "1.14.0").blockers), /unknown key/);
});

Deno.test("planAdoption() stores the secrets of Talos 1.15's documents outside its patches", () => {
  const volume = "{apiVersion: v1alpha1, kind: InlineDataVolumeConfig, name: a, secret: true, " +
    "files: {note: {contents: hush}}}";
  const { blockers, patches, secrets } = planOf([configOf("controlplane", [volume], 15)], "1.15.0");
  assert.deepEqual([blockers, [...secrets.values()]], [[], ["hush"]]);
  assert.doesNotMatch(patches.map(({ stored }) => stored).join(""), /hush/);
});
