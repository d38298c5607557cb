// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { readConfigRisks } from "./machine_facts.ts";
import { configOf, document } from "./testing.ts";

const labels = { [LABEL_CLUSTER]: "c" };
const dataOf = (patches: string[]) => new TextEncoder().encode(configOf(patches).redacted);
const link = (address: string, kind = "LinkConfig") =>
  document(kind, `name: eth0, addresses: [{address: '${address}'}]`);
const OLD_FORM = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.0.0.9/24]}]}}";

/** The verdicts on a machine at 10.0.0.1, next to one at 10.0.0.2. */
async function verdicts(own: string[], other: string[], running: string[] = [], isLeaving = false) {
  const state = createState({ store: openMemoryStore() }, []);
  for (const [id, patches] of [["1", own], ["2", other]] as const) {
    await putResource(state, ClusterMachineConfig, { id, labels, spec: { data: dataOf(patches) } });
    const spec = { network: { addresses: [`10.0.0.${id}/24`] } };
    await putResource(state, MachineStatus, { id, spec });
    if (!isLeaving) await putResource(state, MachineSetNode, { id, labels, spec: {} });
  }
  const risks = await readConfigRisks(
    fakeResource(ClusterMachine, "1", {}, { labels }),
    dataOf(own),
    fakeResource(ClusterMachineConfigStatus, "1", {
      redactedCurrentMachineConfig: configOf(running).redacted,
    }),
    createReader({ state, controller: "test", types: CATALOGUE, onRead: () => {} }),
  );
  return risks.filter(({ reason }) => reason.code === "AddressNotUnique")
    .map(({ isCertain, change }) => `${isCertain ? "refused" : "doubtful"}: ${change}`);
}

Deno.test("a value that must be unique is compared with the other members, in either form", async () => {
  deepStrictEqual(await verdicts([link("10.0.0.9/24")], [OLD_FORM]), [
    "doubtful: the address 10.0.0.9",
  ]);
  deepStrictEqual(await verdicts([link("192.0.2.1/24")], [link("192.0.2.1/25")]), [
    "doubtful: the address 192.0.2.1",
  ]);
  deepStrictEqual(await verdicts([link("10.0.0.2/24")], []), ["doubtful: the address 10.0.0.2"]);
  const bridge = [document("BridgeConfig", "name: br0, hardwareAddr: '02:00:00:00:00:01'")];
  deepStrictEqual(await verdicts(bridge, bridge), ["doubtful: the MAC address 02:00:00:00:00:01"]);
});

Deno.test("an anycast address, a running one and that of a leaving member are no risk", async () => {
  for (const same of [[link("192.0.2.1/32", "DummyLinkConfig")], [link("169.254.0.1/16")]]) {
    deepStrictEqual(await verdicts(same, same), []);
  }
  deepStrictEqual(await verdicts([link("10.0.0.9/24")], [OLD_FORM], [OLD_FORM]), []);
  deepStrictEqual(await verdicts([OLD_FORM], [OLD_FORM], [], true), []);
  deepStrictEqual(await verdicts([link("10.0.0.8/24")], [OLD_FORM]), []);
});
