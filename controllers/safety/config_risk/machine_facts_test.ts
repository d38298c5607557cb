// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { NetworkConfigLayer } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosAddressSpec } from "../../../resources/talos_cache/network.ts";
import { findRiskHold } from "../risk_decision.ts";
import { readConfigRisks } from "./machine_facts.ts";
import { configOf, document } from "./testing.ts";

const FIRST_LINK = document("LinkConfig", "name: eth0, mtu: 9000");
const BAD_VALUE = "machine: {kubelet: {extraConfig: {maxPods: many}}}";

/** Why the server holds a patch back from a machine, whose address has this source. */
async function holdOf(
  patch: string,
  talosVersion: string,
  configLayer = NetworkConfigLayer.CONFIG_OPERATOR,
): Promise<string> {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "c" };
  const network = { addresses: ["10.0.0.1/24"], defaultGateways: ["10.0.0.254"] };
  await putResource(state, MachineStatus, { id: "m", spec: { talosVersion, network } });
  const address = { ip: Uint8Array.of(10, 0, 0, 1), prefixLength: 24 };
  await putResource(state, TalosAddressSpec, {
    id: "m/eth0",
    labels: { [LABEL_CACHED_MACHINE]: "m" },
    spec: { linkName: "eth0", address, configLayer },
  });
  const spec = { redactedCurrentMachineConfig: configOf([]).redacted };
  await putResource(state, ClusterMachineConfigStatus, { id: "m", labels, spec });
  const reader = createReader({ state, controller: "test", types: CATALOGUE, onRead: () => {} });
  const risks = await readConfigRisks(
    fakeResource(ClusterMachine, "m", {}, { labels }),
    new TextEncoder().encode(configOf([patch]).redacted),
    await reader.find(ClusterMachineConfigStatus, "m"),
    reader,
  );
  return findRiskHold(risks, { cluster: "c", acknowledged: [] })?.message ?? "";
}

Deno.test("the server holds a change that ends the DHCP on which a machine depends", async () => {
  match(await holdOf(FIRST_LINK, "v1.14.1"), /^LinkConfig\/eth0 ends .*DHCP.*rollout approve/);
  strictEqual(await holdOf(FIRST_LINK, "v1.14.1", NetworkConfigLayer.CONFIG_PLATFORM), "");
});

Deno.test("on an unknown Talos, a refusal becomes a risk that can be approved", async () => {
  match(await holdOf(BAD_VALUE, "v1.15.0"), /^machine.kubelet.* correct the value$/);
  match(await holdOf(BAD_VALUE, "v1.99.0"), /^not checked for Talos 1.99.0; on 1.*rollout approve/);
});

Deno.test("the server holds a flag that the machine's etcd does not have", async () => {
  const patch = "cluster: {etcd: {extraArgs: {experimental-memory-mlock: 'true'}}}";
  match(await holdOf(patch, "v1.15.0"), /^etcd 3.7 has no flag .*rollout approve/);
  strictEqual(await holdOf(patch, "v1.13.9"), "");
});
