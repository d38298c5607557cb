// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { NetworkConfigLayer } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { AddressSpecSpecSchema } from "../../../proto/gen/talos/resource/network_pb.ts";
import { findConnectivityRisks, type ReportedNetwork } from "./connectivity.ts";
import { configOf, document, risksOf } from "./testing.ts";

type Case = readonly [before: readonly string[], after: readonly string[], expected: RegExp];

const NONE = /^$/;
const ADDRESS = "addresses: [192.0.2.5/24]";
const ROUTE = "routes: [{network: 0.0.0.0/0, gateway: 192.0.2.1}]";
const NEW_ADDRESS = "addresses: [{address: 192.0.2.5/24}]";
const NEW_ROUTE = "routes: [{gateway: 192.0.2.1}]";
const LOOPBACK = document("LinkConfig", "name: lo, addresses: [{address: 198.51.100.1/32}]");
const DHCP = document("DHCPv4Config", "name: eth0");
const STORAGE = "interface: eth1, addresses: [10.9.0.5/24]";

function devices(...fields: string[]): string {
  return `machine: {network: {interfaces: [${fields.map((each) => `{${each}}`)}]}}`;
}

function link(fields: string): string {
  return document("LinkConfig", `name: eth0, ${fields}`);
}

function check(cases: readonly Case[], reported?: ReportedNetwork): void {
  for (const [before, after, expected] of cases) {
    const found = findConnectivityRisks(configOf(after), configOf(before), reported)
      .map(({ reason, isAccepted }) => `${isAccepted ? "warns" : "holds"}: ${reason.message}`);
    match(found.join("\n"), expected, `${before} => ${after}: ${found}`);
  }
}

const LEASED: ReportedNetwork = {
  platform: "metal",
  cmdline: "talos.platform=metal",
  addresses: ["192.0.2.5/24", "100.64.0.7/32", "2001:db8::5/64"],
  addressSpecs: [create(AddressSpecSpecSchema, {
    linkName: "eth0",
    configLayer: NetworkConfigLayer.CONFIG_OPERATOR,
    address: { ip: Uint8Array.of(192, 0, 2, 5), prefixLength: 24 },
  })],
  hasGateway: true,
};

Deno.test("a change that takes a node's addresses or its default route is held", () => {
  const bond = (members: string) =>
    devices(`interface: bond0, ${ADDRESS}, ${ROUTE}, bond: {mode: 802.3ad, ${members}}`);
  const cases: Case[] = [
    [[], [LOOPBACK], /^holds: LinkConfig\/lo ends Talos's default DHCP.*without an address$/],
    [[], [link("mtu: 9000")], /^holds: .*without an address$/],
    [[], [link(NEW_ADDRESS)], /^holds: .*without a default route$/],
    [[], [document("DHCPv4Config", "name: eth0, ignoreRoutes: true")], /^holds: .*default route$/],
    [[], [devices("interface: eth0, vip: {ip: 192.0.2.9}")], /^holds: .*on eth0: .*an address$/],
    [[DHCP], [DHCP, link("up: false")], /^holds: .*without an address$/],
    [[DHCP, LOOPBACK], [LOOPBACK], /^holds: .*without an address$/],
    [[DHCP], [DHCP, document("BridgeConfig", "name: br0, links: [eth0]")], /^holds/],
    [[link(`${NEW_ADDRESS}, ${NEW_ROUTE}`)], [link(NEW_ADDRESS)], /^holds: .*default route$/],
    [
      [link(`${NEW_ADDRESS}, ${NEW_ROUTE}`)],
      [link(`${NEW_ADDRESS}, routes: [{gateway: 192.0.2.1, table: "100"}]`)],
      /^holds: .*default route$/,
    ],
    [
      [devices(`interface: eth0, ${ADDRESS}, ${ROUTE}`)],
      [devices(`interface: eth0, ${ADDRESS}`)],
      /^holds: .*default route$/,
    ],
    [[bond("interfaces: [eth0, eth1]")], [bond("interfaces: []")], /^holds: the bond bond0 has no/],
  ];
  check(cases);
  check(cases, LEASED);
});

Deno.test("a change that keeps a source of both passes", () => {
  const fixed = devices(`interface: eth0, ${ADDRESS}, ${ROUTE}`);
  const bond = document("BondConfig", "name: bond0, links: [eth0, eth1]");
  const vlan = document("VLANConfig", "name: bond0.7, vlanID: 7, parent: bond0");
  const cases: Case[] = [
    [[], [LOOPBACK, DHCP], NONE],
    [[], [link(`${NEW_ADDRESS}, ${NEW_ROUTE}`)], NONE],
    [[], [fixed], NONE],
    [[fixed], [], NONE],
    [[fixed], [fixed, LOOPBACK], NONE],
    [[fixed, devices(STORAGE)], [devices(STORAGE)], NONE],
    [[link("mtu: 9000")], [], NONE],
    [[link(NEW_ADDRESS)], [link(`${NEW_ADDRESS}, mtu: 9000`)], NONE],
    [[], [devices("interface: eth0, dhcp: true, vip: {ip: 192.0.2.9}")], NONE],
    [[], [devices("deviceSelector: {physical: true}, dhcp: true")], NONE],
    [[], [devices("interface: eth0, vlans: [{vlanId: 7, dhcp: true}]")], NONE],
    [[], [devices("interface: lo, addresses: [169.254.20.10/32]")], NONE],
    [[], [document("Layer2VIPConfig", "name: 192.0.2.9, link: eth0")], NONE],
    [[], [bond, vlan, document("DHCPv4Config", "name: bond0.7")], NONE],
    [[], [devices("interface: b, dhcp: true, bond: {deviceSelectors: [{driver: ice}]}")], NONE],
    [[], [
      devices("interface: b, dhcp: true, bridge: {}", "interface: eth0, bridgePort: {master: b}"),
    ], NONE],
    [[], [LOOPBACK, document("BGPInstanceConfig", "name: a, localASN: 65001")], NONE],
  ];
  check(cases);
  check(cases, LEASED);
});

Deno.test("what only the machine can tell is a warning, until it has reported", () => {
  const [storage, mtu] = [devices(STORAGE), devices("interface: eth0, mtu: 9000")];
  check([
    [[], [storage], /^warns: .*default route, unless another link has DHCP$/],
    [[], [mtu], /^warns: .*an address, unless another link has DHCP$/],
    [[storage], [storage, LOOPBACK], /^warns: .*default route, unless/],
  ]);
  check([
    [[], [storage], NONE],
    [[], [mtu], /^holds: .*without an address$/],
    [[storage], [storage, LOOPBACK], /^holds: .*without a default route$/],
  ], LEASED);
  check([[[], [link(NEW_ADDRESS)], NONE]], { ...LEASED, hasGateway: false });
  check([[[], [LOOPBACK], NONE]], { ...LEASED, addressSpecs: [] });
});

Deno.test("a platform, a kernel argument or an unexplained address may supply the network", () => {
  const installer = (platform: string) =>
    `machine: {install: {image: "factory.talos.dev/${platform}-installer/${
      "a".repeat(64)
    }:v1.14.1"}}`;
  const argument = (text: string) => `machine: {install: {extraKernelArgs: ["${text}"]}}`;
  check([
    [[], [LOOPBACK, installer("hcloud")], /^warns: .*unless the platform hcloud supplies/],
    [[], [LOOPBACK, installer("metal")], /^holds/],
    [[], [LOOPBACK, argument("ip=eth0:dhcp")], /^warns: .*unless a kernel argument/],
    [[], [LOOPBACK, argument("ip=dhcp")], /^holds/],
  ]);
  for (
    const other of [{ platform: "nocloud" }, { cmdline: "a ip=eth0:dhcp" }, {
      addresses: ["192.0.2.5/24", "10.1.0.5/24"],
    }]
  ) check([[[], [LOOPBACK], /^warns/]], { ...LEASED, ...other });
});

Deno.test("a first configuration is checked too, but not a rollback or one that its set runs", () => {
  const ofNew = { volumes: undefined, reported: LEASED };
  match(risksOf([], [LOOPBACK], { ...ofNew, applied: undefined }), /^doubtful: .*default DHCP/);
  strictEqual(risksOf([LOOPBACK], [LOOPBACK], ofNew), "");
  deepStrictEqual(risksOf([], [LOOPBACK], { isRollback: true }), "");
});
