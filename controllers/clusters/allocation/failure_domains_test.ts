// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { ANNOTATION_REPLACE, LABEL_MACHINE_SET, LABEL_ZONE } from "../../../resources/labels.ts";
import { chooseLeaving } from "./resize.ts";
import { fakeMembers, fakeSet } from "./testing.ts";
import {
  addMachine,
  idsOf,
  IN_SET,
  PLANES,
  prepare,
  run,
  sized,
  WORKERS,
} from "./testing_harness.ts";

/** The letter of a machine is its rack. */
async function startRacks(machines: string, setting?: string, label = "rack") {
  const harness = await prepare([]);
  const annotations = setting === undefined ? {} : { [SETTINGS.failureDomain.key]: setting };
  await harness.create(Cluster, "c", {}, { annotations });
  for (const id of machines.split(" ")) await addMachine(harness, id, { [label]: id.charAt(0) });
  return harness;
}

Deno.test("a class spreads a set over the failure domains only if the cluster has the setting", async () => {
  for (
    const [setting, label, expected] of [
      [undefined, "rack", "a1 a2 a3"],
      ["rack", "rack", "a1 b1 c1"],
      ["topology.kubernetes.io/zone", LABEL_ZONE, "a1 b1 c1"],
    ]
  ) {
    await using harness = await startRacks("a1 a2 a3 b1 b2 c1", setting, label);
    await harness.create(MachineSet, "w", sized(3), { labels: WORKERS });
    await run(harness);
    strictEqual((await idsOf(harness)).join(" "), expected);
  }
});

Deno.test("workers leave the control planes the only machine of a domain", async () => {
  await using harness = await startRacks("a1 a2 a3 a4 b1 c1", "rack");
  await harness.create(MachineSet, "a", sized(3), { labels: WORKERS });
  await harness.create(MachineSet, "p", sized(3), { labels: PLANES });
  await run(harness);
  deepStrictEqual(await idsOf(harness, "p"), ["a1", "b1", "c1"]);
});

Deno.test("a successor goes to the domain that its predecessor leaves", async () => {
  await using harness = await startRacks("a1 a2 b1 b2", "rack");
  await harness.create(MachineSet, "w", sized(2), { labels: WORKERS });
  await harness.create(MachineSetNode, "a1", {}, { labels: IN_SET });
  const annotations = { [ANNOTATION_REPLACE]: "" };
  await harness.create(MachineSetNode, "b1", {}, { labels: IN_SET, annotations });
  await run(harness);
  deepStrictEqual(await idsOf(harness), ["a1", "b1", "b2"]);
});

Deno.test("an uneven set loses no machine until it shrinks, and then by the labels of its Nodes", async () => {
  await using harness = await startRacks("a1 a2 a3 b1", "rack");
  await harness.create(MachineSet, "w", sized(3), { labels: WORKERS });
  const ids = ["a1", "a2", "a3"];
  for (const id of ids) {
    await harness.create(MachineSetNode, id, {}, {
      labels: { ...WORKERS, [LABEL_MACHINE_SET]: "w" },
    });
    await harness.create(ClusterMachineIdentity, id, { nodename: id });
  }
  await harness.create(KubernetesStatus, "c", {
    nodes: [{ nodename: "a3", failureDomain: "rack=z" }, {
      nodename: "a2",
      failureDomain: "row=y",
    }],
  });
  await run(harness);
  deepStrictEqual(await idsOf(harness), ids);
  await harness.update(MachineSet, "w", sized(2));
  deepStrictEqual(await idsOf(harness), ["a1", "a3"]);
});

Deno.test("the largest domain loses a machine, after those that are unready, and never a locked one", () => {
  const leaving = (words: string, domains: string, count: number) => {
    const members = fakeMembers(words)
      .map((member, at) => ({ ...member, domain: domains.charAt(at).trim() }));
    return chooseLeaving(fakeSet(1), members, count).flat().map(({ id }) => id).join("");
  };
  strictEqual(leaving("a b c d e f", "xxxyyz", 3), "ceb");
  strictEqual(leaving("a b c?", "xxy", 2), "cb");
  strictEqual(leaving("a# b# c d", "xxxy", 2), "cd");
  strictEqual(leaving("a b c", " xy", 1), "a");
});
