// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects } from "node:assert/strict";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { NamedNodeSchema } from "../../../proto/gen/autoscaler/externalgrpc_pb.ts";
import {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { ClusterMachineRequestStatus } from "../../../resources/provider/machine_request.ts";
import { NodeGroups } from "./node_groups.ts";

const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "w" };

function node(name: string, providerId = "") {
  return create(NamedNodeSchema, { name, providerId });
}

/** Creates a machine set with three nodes, one pending request and size limits of 2 to 6. */
async function fill(harness: Harness, sent: unknown[] = []): Promise<NodeGroups> {
  const annotations = { [`${AUTOSCALER_PREFIX}min`]: "2", [`${AUTOSCALER_PREFIX}max`]: "6" };
  await harness.create(MachineSet, "w", { machineAllocation: { name: "x", machineCount: 4 } }, {
    labels,
    annotations,
  });
  for (const id of ["a", "b", "c"]) {
    await harness.create(MachineSetNode, id, {}, { labels });
    await harness.create(ClusterMachineIdentity, id, { nodename: `node-${id}` }, { labels });
    await harness.create(ClusterMachineStatus, id, { ready: true }, { labels });
  }
  await harness.create(ClusterMachineRequestStatus, "r", {}, { labels });
  return new NodeGroups(
    await harness.state(),
    "c",
    ({ value }) => Promise.resolve(sent.push(value)),
  );
}

Deno.test("NodeGroups asks the server to remove the machines of the nodes that are named", async () => {
  await using harness = startHarness();
  const sent: unknown[] = [];
  const groups = await fill(harness, sent);
  await rejects(groups.remove("w", [node("node-a"), node("other")]), /not one of its machines/);
  await rejects(
    groups.remove("w", [node("batuta://a", "batuta://a")]),
    /as an unregistered instance/,
  );
  await groups.remove("w", [node("batuta://r", "batuta://r"), node("node-a")]);
  await groups.resize("w", -1);
  deepStrictEqual(sent, [
    { cluster: "c", set: "w", autoscaleBy: 0, remove: ["r", "a"] },
    { cluster: "c", set: "w", autoscaleBy: -1, remove: [] },
  ]);
});

Deno.test("NodeGroups uses a node's provider ID as its instance ID", async () => {
  await using harness = startHarness();
  const groups = await fill(harness);
  await groups.findOf(node("node-a", "vsphere://1"));
  deepStrictEqual((await groups.get("w")).members.map((each) => groups.instanceIdOf(each)), [
    "vsphere://1",
    "batuta://b",
    "batuta://c",
    "batuta://r",
  ]);
});
