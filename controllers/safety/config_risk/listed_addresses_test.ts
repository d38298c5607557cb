// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterIndependence } from "../../../resources/risk/independence.ts";
import { readConfigRisks } from "./machine_facts.ts";
import { configOf, document } from "./testing.ts";

interface Case {
  readonly stale?: string;
  readonly of?: string;
  readonly isWorker?: true;
  readonly isRunning?: true;
  readonly patches?: string[];
}

/** The risks of a machine at 10.0.0.1 in the cluster "c". */
async function risksOf(each: Case): Promise<string[]> {
  const { stale = "10.0.0.1", of = "other", isWorker, isRunning, patches = [] } = each;
  const state = createState({ store: openMemoryStore() }, []);
  const network = { addresses: ["10.0.0.1/24"] };
  await putResource(state, MachineStatus, { id: "m", spec: { network } });
  await putResource(state, ClusterIndependence, { id: of, spec: { staleAddresses: [stale] } });
  const labels = { [LABEL_CLUSTER]: "c", ...!isWorker && { [LABEL_CONTROL_PLANE_ROLE]: "" } };
  const { redacted } = configOf(patches);
  const risks = await readConfigRisks(
    fakeResource(ClusterMachine, "m", {}, { labels }),
    new TextEncoder().encode(redacted),
    isRunning &&
      fakeResource(ClusterMachineConfigStatus, "m", { redactedCurrentMachineConfig: redacted }),
    createReader({ state, controller: "test", types: CATALOGUE, onRead: () => {} }),
  );
  return risks.filter(({ reason }) => reason.code === "AddressStillListed")
    .map(({ change }) => change);
}

Deno.test("a new control plane must not take an address that another cluster's workers still call", async () => {
  deepStrictEqual(await risksOf({}), ["10.0.0.1"]);
  const patches = [document("LinkConfig", "name: eth0, addresses: [{address: '10.0.0.9/24'}]")];
  deepStrictEqual(await risksOf({ stale: "10.0.0.9", patches }), ["10.0.0.9"]);
  const harmless: Case[] = [
    { stale: "10.0.0.2" },
    { of: "c" },
    { isWorker: true },
    { isRunning: true },
  ];
  for (const each of harmless) deepStrictEqual(await risksOf(each), [], JSON.stringify(each));
});
