// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { describeUnknownCordon, findLiftedCordons } from "./cordons.ts";

const DRAINED = { step: Step.READY, cordoned: true, isDrained: true };

async function compare(
  isUnschedulable: boolean,
  stored?: Content<typeof MachineDisruption>["spec"],
) {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "c" };
  await putResource(state, ClusterMachineIdentity, { id: "m", spec: { nodename: "n" }, labels });
  if (stored) await putResource(state, MachineDisruption, { id: "m", spec: stored, labels });
  const found = findLiftedCordons(state, "c", [{ name: "n", isUnschedulable }]);
  for (const { record } of found) await record?.();
  const isDrained = peekResource(state, MachineDisruption, "m")?.spec.isDrained;
  return { text: found.map(({ text }) => text).join(), isDrained };
}

Deno.test("a cordon that matches the restored state is no difference", async () => {
  strictEqual((await compare(false)).text, "");
  deepStrictEqual(await compare(true, DRAINED), { text: "", isDrained: true });
  strictEqual((await compare(true, { step: Step.DRAIN })).text, "");
});

Deno.test("an unknown cordon warns of lost hooks only in a cluster that has hooks", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "c" };
  await putResource(state, ClusterMachineIdentity, { id: "m", spec: { nodename: "n" }, labels });
  const warnsWith = async (annotations: Record<string, string>): Promise<boolean> => {
    await putResource(state, Cluster, { id: "c", spec: {}, annotations });
    return describeUnknownCordon(state, "c", "m").includes('"after" Jobs');
  };
  strictEqual(await warnsWith({}), false);
  strictEqual(await warnsWith({ "batuta.altlinux.org/hooks": "[{name: noout}]" }), true);
});

Deno.test("a node that was uncordoned after the backup no longer counts as drained", async () => {
  const { text, isDrained } = await compare(false, DRAINED);
  match(text, /machine m was uncordoned after the backup/);
  strictEqual(isDrained, false);
});

Deno.test("a node that returned to service is reported, also if its next drain is queued already", async () => {
  const queued = { step: Step.INSPECT, cordoned: true, hasSeenCordon: true };
  match((await compare(false, queued)).text, /machine m was uncordoned after the backup/);
  strictEqual((await compare(false, { step: Step.INSPECT })).text, "");
  strictEqual((await compare(false, { ...queued, step: Step.UNCORDON })).text, "");
});
