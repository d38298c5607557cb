// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { document, risksOf } from "./testing.ts";

const node = { name: "db-1", domain: "", addresses: ["10.5.0.7/24", "192.168.1.7/24"] };
const NONE = /^$/;

function check(table: readonly (readonly [before: string[], after: string[], RegExp])[]): void {
  for (const [before, after, expected] of table) {
    const found = risksOf(before, after, { node });
    match(found, expected, `${before} to ${after}: ${found}`);
  }
}

Deno.test("a host name is a risk only if it renames the Node", () => {
  const fqdn = "machine: {kubelet: {registerWithFQDN: true}}";
  const forms = [
    (name: string) => `machine: {network: {hostname: ${name}}}`,
    (name: string) => document("HostnameConfig", `hostname: ${name}`),
  ];
  for (const named of forms) {
    check([
      [[], [named("db-2")], /^doubtful: node "db-1" is renamed to "db-2"/],
      [[], [named("DB_1.example.org")], NONE],
      [[], [named("db-1.example.org"), fqdn], /renamed to "db-1.example.org"/],
      [[named("db-1")], [], /may get another host name/],
      [[], [fqdn, "machine: {features: {stableHostname: true}}"], NONE],
    ]);
    strictEqual(risksOf([], [named("db-2")], { node, volumes: undefined }), "");
  }
  match(risksOf([], [fqdn], { node: { ...node, domain: "lan" } }), /may get another/);
});

Deno.test("the kubelet and etcd keep an address", () => {
  const link = (address: string) =>
    document(
      "LinkConfig",
      `name: eth0, addresses: [{address: ${address}}], routes: [{gateway: 10.5.0.1}]`,
    );
  const forms = [
    (list: string) => `machine: {kubelet: {nodeIP: {validSubnets: [${list}]}}}`,
    (list: string) => document("KubeNodeConfig", `nodeIP: {validSubnets: [${list}]}`),
  ];
  for (const subnets of forms) {
    const foreign = subnets("10.50.0.0/24");
    check([
      [[], [subnets("10.5.0.0/24")], NONE],
      [[], [foreign], /^refused: nodeIP.validSubnets \(10.50.0.0\/24\) matches none.*reboot$/],
      [[], [subnets('10.0.0.0/8, "!10.5.0.7"')], /^refused/],
      [[], [subnets("192.168.0.0/16, 10.0.0.0/8")], /from 10.5.0.7 to 192.168.1.7/],
      [[], [foreign, link("10.50.0.7/24")], /^doubtful: .* to 10.50.0.7.*$/],
      [[], [foreign, document("DHCPv4Config", "name: eth2")], /^doubtful.*\ndoubtful.*$/],
      [[foreign], [foreign, "machine: {nodeLabels: {a: b}}"], NONE],
      [[foreign], [], NONE],
    ]);
    match(risksOf([foreign], [foreign], { node, volumes: undefined }), /^refused/);
    strictEqual(risksOf([], [foreign], { node: { ...node, addresses: [] } }), "");
  }
  check([
    [[], [link("10.5.0.7/24")], NONE],
    [[], [link("172.16.0.7/24")], NONE],
    [[], [link("10.5.0.8/24")], /from 10.5.0.7 to 10.5.0.8/],
    [[], ["cluster: {etcd: {advertisedSubnets: [10.6.0.0/24]}}"], /^refused: etcd.advertised/],
    [[], ["cluster: {etcd: {listenSubnets: [10.6.0.0/24]}}"], /^refused: etcd.listen/],
    [[], ["cluster: {etcd: {advertisedSubnets: [10.5.0.0/24]}}"], NONE],
  ]);
});

Deno.test("the subnets of a new cluster overlap neither its machines nor each other", () => {
  const ofNew = (pods: string) =>
    risksOf([], [`cluster: {network: {podSubnets: [${pods}]}}`], {
      node: { ...node, addresses: ["10.5.0.7/24"] },
      applied: undefined,
      volumes: undefined,
    });
  match(ofNew("10.5.0.0/16"), /^refused: the pod or service subnet 10.5.0.0\/16 overlaps/);
  match(ofNew("10.100.0.0/16"), /^refused: .* overlaps the service subnet/);
  match(ofNew("10.64.0.0/10"), /^doubtful: .* overlaps the service subnet/);
  strictEqual(ofNew("10.42.0.0/16"), "");
});

Deno.test("running pods keep their node, KubePrism and the host's DNS", () => {
  const taint = (text: string) => [`machine: {nodeTaints: {a: "${text}"}}`];
  const prism = (fields: string) => [`machine: {features: {kubePrism: {${fields}}}}`];
  const dns = (isOn: boolean) => `hostDNS: {enabled: true, forwardKubeDNSToHost: ${isOn}}`;
  const oldDns = [`machine: {features: {${dns(true)}}}`];
  check([
    [[], taint("b:NoSchedule"), NONE],
    [[], taint("NoExecute"), /the taint a:NoExecute removes/],
    [taint("b:NoExecute"), taint("c:NoExecute"), /a=c:NoExecute/],
    [taint("b:NoExecute"), [document("KubeNodeConfig", 'taints: {a: "b:NoExecute"}')], NONE],
    [[], prism("enabled: true"), NONE],
    [prism("enabled: true"), [document("KubePrismConfig", "port: 7445")], NONE],
    [prism("enabled: true"), prism("enabled: true, port: 7446"), /port 7445 to port 7446/],
    [prism("enabled: true"), prism("enabled: false"), /port 7445 to off/],
    [[], oldDns, NONE],
    [oldDns, [document("ResolverConfig", dns(true))], NONE],
    [oldDns, [document("ResolverConfig", dns(false))], /forwardKubeDNSToHost changes/],
  ]);
});
