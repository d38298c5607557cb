// SPDX-License-Identifier: AGPL-3.0-or-later

// The objects have the keys of Cilium's chart and of Calico's manifests.

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { configOf, document, risksOf } from "./testing.ts";
import { describeNetwork, type Network, readNetwork } from "../network/description.ts";
import { findNetworkRisks } from "./network_rules.ts";

const OWN_CNI = "cluster: {network: {cni: {name: none}}}";
const NO_PROXY = "cluster: {proxy: {disabled: true}}";
const PRISM = "machine: {features: {kubePrism: {enabled: true, port: 7445}}}";
const BLOCK = [
  document("NetworkDefaultActionConfig", "ingress: block"),
  rule("tcp", "2379-2380, 6443, 10250, 30000-32767, 50000-50001", "0.0.0.0/0"),
];
const THROUGH_PRISM = { KUBERNETES_SERVICE_HOST: "localhost", KUBERNETES_SERVICE_PORT: "7445" };
const REPLACING = { "kube-proxy-replacement": "true" };
const PROXY = daemonSet("kube-proxy");

function rule(protocol: string, ports: string, subnet = "10.0.0.0/8"): string {
  const selector = `portSelector: {protocol: ${protocol}, ports: [${ports}]}`;
  const name = protocol + parseInt(ports);
  return document(
    "NetworkRuleConfig",
    `name: ${name}, ${selector}, ingress: [{subnet: ${subnet}}]`,
  );
}

function named(kind: string, name: string, fields: Tree): Tree {
  return { kind, metadata: { name }, ...fields };
}

function daemonSet(name: string, variables: Tree = {}): Tree {
  const env = Object.entries(variables).map(([name, value]) =>
    typeof value === "string" ? { name, value } : { name, valueFrom: value }
  );
  return named("DaemonSet", name, { spec: { template: { spec: { containers: [{ env }] } } } });
}

function cilium(data: Tree = {}, variables: Tree = THROUGH_PRISM, ...others: Tree[]): Network {
  const config = named("ConfigMap", "cilium-config", { data });
  return describeNetwork([config, daemonSet("cilium", variables), ...others]);
}

function portsOf({ ports }: Network): string {
  return ports.map(({ port, protocol }) => `${port || ""}/${protocol}`).join(" ");
}

/** Reads a cluster that has these objects, and no other kinds. */
function readLive(...objects: Tree[]): Promise<Network> {
  return readNetwork((path) => {
    const [, plural, name] = /(\w+)(?:\?.*%3D(.*))?$/.exec(path) ?? [];
    const items = objects.filter(({ kind }) => `${kind}s`.toLowerCase() === plural)
      .filter(({ metadata }) => name === undefined || Object(metadata).name === name)
      .map(({ kind: _kind, ...item }) => item);
    return items.length > 0
      ? Promise.resolve(items)
      : Promise.reject(new CodedError("notFound", "No kind"));
  });
}

/** The risks of new manifests in a cluster of two machines with these patches. */
function compare(proposed: Network, running: Network | undefined, ...patches: string[]): string {
  const config = configOf([OWN_CNI, PRISM, ...patches]);
  const machines = ["10.0.0.1", "10.0.0.2"]
    .map((address) => ({ config, isControlPlane: true, addresses: [address] }));
  return findNetworkRisks(proposed, running, machines).map(({ reason }) => reason.message).join(
    "\n",
  );
}

Deno.test("Cilium's ports follow from its settings", () => {
  const cases: [Tree, string][] = [
    [{}, "8472/udp 4240/tcp"],
    [{ "tunnel-protocol": " Geneve", "enable-health-checking": false }, "6081/udp"],
    [{ "tunnel-port": 8473, "cluster-health-port": "4241" }, "8473/udp 4241/tcp"],
    [{ "tunnel-port": "0", "enable-ipsec": "true" }, "8472/udp /esp 4240/tcp"],
    [{ "routing-mode": "native", "enable-wireguard": "true" }, "51871/udp 4240/tcp"],
    [{ tunnel: "disabled" }, "4240/tcp"],
  ];
  for (const [data, ports] of cases) strictEqual(portsOf(cilium(data)), ports);
});

Deno.test("Calico is described by its manifests, its Installation, or its live objects", async () => {
  const backend = { configMapKeyRef: { name: "calico-config", key: "calico_backend" } };
  const manifests = [
    named("ConfigMap", "calico-config", { data: { calico_backend: "vxlan" } }),
    daemonSet("calico-node", {
      CALICO_NETWORKING_BACKEND: backend,
      CALICO_IPV4POOL_VXLAN: "Always",
    }),
  ];
  strictEqual(portsOf(describeNetwork(manifests)), "4789/udp");
  const installation = named("Installation", "default", { spec: {} });
  strictEqual(portsOf(describeNetwork([installation])), "/ipip 179/tcp 5473/tcp");
  const live = await readLive(
    ...manifests,
    named("IPPool", "default", { spec: { vxlanMode: "CrossSubnet", ipipMode: "Never" } }),
    named("FelixConfiguration", "default", { spec: { vxlanPort: 4790, bpfEnabled: true } }),
  );
  deepStrictEqual([live.cni, portsOf(live), live.servesNodePorts], ["Calico", "4790/udp", true]);
  strictEqual(compare(describeNetwork(manifests, live), live, NO_PROXY), "");
});

Deno.test("Flannel counts only while its DaemonSet exists, and another CNI is unknown", async () => {
  const data = { "net-conf.json": '{"Backend": {"Type": "vxlan", "Port": 4789}}' };
  const config = named("ConfigMap", "kube-flannel-cfg", { data });
  const flannel = await readLive(config, daemonSet("kube-flannel", THROUGH_PRISM), PROXY);
  deepStrictEqual([portsOf(flannel), flannel.localApiPort, flannel.hasKubeProxy], [
    "4789/udp",
    7445,
    true,
  ]);
  strictEqual((await readLive(config, daemonSet("antrea-agent"))).cni, "");
});

Deno.test("a firewall that breaks the pod network differs from one that is right", () => {
  const check = (...firewall: string[]) =>
    risksOf([OWN_CNI], [OWN_CNI, ...firewall], { network: cilium() });
  match(check(rule("udp", "8472", "203.0.113.0/24")), /blocks 8472\/udp \(Cilium's VXLAN tunnel\)/);
  match(check(...BLOCK, rule("udp", "4789"), rule("tcp", "4240")), /blocks 8472\/udp/);
  match(check(...BLOCK, rule("udp", "8472")), /blocks 4240\/tcp .* pods keep their network/);
  strictEqual(check(...BLOCK, rule("udp", "8472"), rule("tcp", "4240")), "");
});

Deno.test("KubePrism may go only if neither kube-proxy nor the CNI calls it", () => {
  const check = (network?: Network) =>
    risksOf([PRISM], [PRISM.replace("7445", "7446")], { network });
  match(check(cilium()), /: Cilium would keep calling the old port/);
  match(check(cilium({}, {}, PROXY)), /: kube-proxy would keep/);
  match(check(), /: kube-proxy and the CNI would keep/);
  strictEqual(check(cilium({}, { KUBERNETES_SERVICE_HOST: "10.0.0.100" })), "");
});

Deno.test("kube-proxy may go only if the CNI replaces it, and does not need it", () => {
  const check = (network: Network) => risksOf([OWN_CNI], [OWN_CNI, NO_PROXY], { network });
  match(check(cilium({}, THROUGH_PRISM, PROXY)), /Cilium does not replace it/);
  match(check(cilium(REPLACING, {}, PROXY)), /Cilium needs it to reach the Kubernetes API/);
  strictEqual(check(cilium(REPLACING, THROUGH_PRISM, PROXY)), "");
  strictEqual(check(describeNetwork([PROXY])), "");
  match(risksOf([], [NO_PROXY]), /Flannel does not replace it/);
});

Deno.test("new manifests must keep Services, their way to the API, and the firewall's effect", () => {
  const running = cilium(REPLACING);
  match(compare(cilium({}, {}), running, NO_PROXY), /^the cluster has no kube-proxy/);
  match(compare(cilium(REPLACING, {}), running, NO_PROXY), /through the Service "kubernetes"/);
  const otherPort = { ...THROUGH_PRISM, KUBERNETES_SERVICE_PORT: "7446" };
  match(
    compare(cilium(REPLACING, otherPort), running),
    /localhost:7446, but KubePrism listens on port 7445/,
  );
  const geneve = cilium({ ...REPLACING, "tunnel-protocol": "geneve" });
  const blocked = compare(geneve, running, ...BLOCK, rule("udp", "8472"));
  match(blocked, /blocks 6081\/udp/);
  doesNotMatch(blocked, /4240|NodePorts/);
  match(
    compare(running, cilium(), rule("tcp", "30000-32767")),
    /rules that restrict them have no effect/,
  );
});

Deno.test("harmless manifests, a correction and an old fault are no risk", () => {
  const [good, bad] = [cilium(REPLACING), cilium({}, {})];
  deepStrictEqual([
    compare(good, good, NO_PROXY),
    compare(good, bad, NO_PROXY),
    compare(bad, bad, NO_PROXY),
    compare(bad, good),
    compare(bad, cilium(REPLACING, THROUGH_PRISM, PROXY), NO_PROXY),
  ], ["", "", "", "", ""]);
});

Deno.test("a ConfigMap that Cilium has left behind does not hide the running CNI", async () => {
  const leftover = named("ConfigMap", "cilium-config", {
    data: { "kube-proxy-replacement": "true" },
  });
  const data = { "net-conf.json": '{"Backend": {"Type": "vxlan"}}' };
  const flannel = [named("ConfigMap", "kube-flannel-cfg", { data }), daemonSet("kube-flannel")];
  const { cni, servesNodePorts } = await readLive(leftover, ...flannel);
  deepStrictEqual([cni, servesNodePorts], ["Flannel", false]);
  const migrating = await readLive(leftover, ...flannel, daemonSet("cilium"));
  deepStrictEqual(migrating.cni, "Cilium");
});
