// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { document } from "./testing.ts";
import { findVirtualIpRisks } from "./virtual_ips.ts";

const LINKS = [{ name: "eth0", otherNames: ["enp1s0"] }];

const vip = (link: string) => document("Layer2VIPConfig", `name: 192.0.2.10, link: ${link}`);
const device = (fields: string) =>
  `{version: v1alpha1, machine: {network: {interfaces: [{vip: {ip: 192.0.2.10}, ${fields}}]}}}`;

Deno.test("findVirtualIpRisks() reports only a new VIP on a link that will not exist", () => {
  const risks = (wanted: string[], applied = "", links = LINKS) =>
    findVirtualIpRisks(wanted.join("\n---\n"), applied, links)
      .map(({ reason, advice }) => `${reason.message}; ${advice}`).join();
  match(risks([vip("ens18")]), /192.0.2.10 is on the link ens18.*links \(eth0\)$/);
  match(risks([device("interface: ens18")]), /link ens18/);
  for (
    const harmless of [
      [vip("eth0")],
      [vip("enp1s0")],
      [vip("bond0"), document("BondConfig", "name: bond0")],
      [vip("net1"), document("LinkAliasConfig", "name: net%d")],
      [device("interface: bond0, bond: {mode: active-backup}")],
      [device("deviceSelector: {physical: true}")],
    ]
  ) match(risks(harmless), /^$/);
  match(risks([vip("ens18")], vip("ens18")), /^$/);
  match(risks([vip("ens18")], "", []), /^$/);
});
