// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { readConfigRisks } from "./machine_facts.ts";
import { configOf, document } from "./testing.ts";

interface Host {
  readonly address?: string;
  readonly gateway?: string;
  readonly cluster?: string;
  /** Where its tunnel comes from. */
  readonly source?: string;
  readonly runs?: string[];
  readonly isOff?: boolean;
}

const vip = (ip: string) => document("Layer2VIPConfig", `name: '${ip}', link: eth0`);
const oldVip = (ip: string) =>
  `machine: {network: {interfaces: [{interface: eth0, vip: {ip: ${ip}}}]}}`;
const fixed = (address: string, more = "") =>
  document("LinkConfig", `name: eth0, addresses: [{address: '${address}'}]${more}`);

/** The risks of a patch for a control plane of `c` at 10.0.0.1, beside a machine at 10.0.0.2. */
async function risksOf(patch: string, other: Host = {}, own: Host = {}): Promise<string> {
  const state = createState({ store: openMemoryStore() }, []);
  const hosts = { 1: { cluster: "c", ...own }, 2: other };
  for (const [id, host] of Object.entries(hosts)) {
    const { address = `10.0.0.${id}`, gateway = "10.0.0.254", cluster, runs = [] } = host;
    const network = {
      hostname: `m${id}`,
      addresses: [`${address}/24`],
      defaultGateways: [gateway],
    };
    await putResource(state, MachineStatus, { id, spec: { connected: !host.isOff, network } });
    await putResource(state, Link, {
      id,
      spec: { lastEndpoint: `${host.source ?? address}:5000` },
    });
    if (cluster === undefined) continue;
    const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
    const text = configOf(runs).redacted;
    await putResource(state, MachineSetNode, { id, labels, spec: {} });
    await putResource(state, ClusterMachineConfig, {
      id,
      labels,
      spec: { data: new TextEncoder().encode(text) },
    });
    await putResource(state, ClusterMachineConfigStatus, {
      id,
      labels,
      spec: { redactedCurrentMachineConfig: text },
    });
  }
  const reader = createReader({ state, controller: "test", types: CATALOGUE, onRead: () => {} });
  const risks = await readConfigRisks(
    fakeResource(ClusterMachine, "1", {}, { labels: { [LABEL_CLUSTER]: "c" } }),
    new TextEncoder().encode(configOf([patch]).redacted),
    await reader.find(ClusterMachineConfigStatus, "1"),
    reader,
  );
  return risks.filter(({ reason }) => reason.code === "AddressNotUnique")
    .map(({ reason }) => reason.message).join("\n");
}

Deno.test("a VIP or a static address is compared with machines, gateways, VIPs and its subnet", async () => {
  const withVip = { runs: [oldVip("10.0.0.9")] };
  const rows: [string, Host, RegExp][] = [
    [vip("10.0.0.2"), { cluster: "c" }, /^the VIP 10.0.0.2 is the address of machine m2,/],
    [oldVip("10.0.0.1"), {}, / machine m1,/],
    [vip("10.0.0.2"), {}, /^the VIP .* a machine outside the cluster/],
    [fixed("10.0.0.2/24"), { cluster: "d", isOff: true }, /^the static .* outside the cluster/],
    [vip("10.0.0.254"), {}, / is the gateway,/],
    [fixed("10.1.0.1/24", ", routes: [{gateway: 10.1.0.1}]"), {}, / is the gateway,/],
    [vip("10.0.0.253"), { gateway: "10.0.0.253" }, /gateway of another machine/],
    [vip("10.0.0.255"), {}, /broadcast address/],
    [fixed("10.0.0.64/26"), {}, /network address/],
    [vip("10.0.0.9"), { cluster: "d", ...withVip }, /VIP of another cluster/],
    [fixed("10.0.0.9/24"), { cluster: "c", ...withVip }, /VIP of the cluster/],
  ];
  for (const [patch, other, expected] of rows) match(await risksOf(patch, other), expected);
  for (const patch of [vip("10.0.0.9"), fixed("10.0.0.255/16"), fixed("10.0.0.8/31")]) {
    strictEqual(await risksOf(patch), "");
  }
  strictEqual(await risksOf(vip("10.0.0.2"), { isOff: true }), "");
});

Deno.test("sites behind different NATs may reuse a private address, but not a public one", async () => {
  const clashes = async (ip: string, theirs: string, ours: string) =>
    await risksOf(vip(ip), { address: ip, source: theirs }, { source: ours }) !== "";
  deepStrictEqual([
    await clashes("10.0.0.2", "198.51.100.1", "198.51.100.2"),
    await clashes("10.0.0.2", "198.51.100.1", "10.0.0.1"),
    await clashes("10.0.0.2", "[2001:db8:1::2]", "[2001:db8:2::1]"),
  ], [false, false, false]);
  deepStrictEqual([
    await clashes("10.0.0.2", "198.51.100.1", "198.51.100.1"),
    await clashes("10.0.0.2", "[2001:db8:1::2]", "[2001:db8:1::1]"),
    await clashes("11.0.0.2", "198.51.100.1", "198.51.100.2"),
  ], [true, true, true]);
});

Deno.test("an address that the machine or its cluster has already is no risk", async () => {
  strictEqual(await risksOf(vip("10.0.0.2"), {}, { runs: [oldVip("10.0.0.2")] }), "");
  strictEqual(await risksOf(fixed("10.0.0.2/24"), {}, { runs: [fixed("10.0.0.2/25")] }), "");
  strictEqual(await risksOf(vip("10.0.0.2"), { cluster: "c", runs: [vip("10.0.0.2")] }), "");
  strictEqual(await risksOf(fixed("10.0.0.1/24"), { address: "10.0.0.1" }), "");
});
