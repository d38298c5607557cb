// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterAffiliates } from "../../../resources/kubernetes/discovery.ts";
import { KubernetesSession } from "../../../resources/kubernetes/session.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { affiliatesController } from "./affiliates.ts";

const ORIGIN = "https://discovery.test";

Deno.test("a discovery entry is deleted only if its machine has left or has another identity", async () => {
  const removed: string[] = [];
  const controller = affiliatesController({
    clock: { nowMs: () => 1_000, sleep: () => Promise.resolve() },
    discovery: {
      origins: [ORIGIN],
      remove: (_origin, { affiliateId }) => Promise.resolve(void removed.push(affiliateId)),
    },
  });
  await using harness = startHarness(controller);
  const labels = { [LABEL_CLUSTER]: "c" };
  await harness.create(Cluster, "c", {});
  for (const id of ["member", "unread", "wiped"]) {
    await harness.create(ClusterMachine, id, {}, { labels });
  }
  for (const [id, nodeIdentity] of Object.entries({ member: "member", wiped: "new" })) {
    await harness.create(ClusterMachineIdentity, id, { nodeIdentity }, { labels });
  }
  const affiliates = Object.fromEntries(
    ["left", "member", "unread", "wiped"].map((id) => [id, { machine: id, endpoints: [ORIGIN] }]),
  );
  await harness.create(ClusterAffiliates, "c", { affiliates }, { owner: controller.name });
  await harness.create(KubernetesSession, "c", {});
  await harness.settled();
  deepStrictEqual(removed.sort(), ["left", "wiped"]);
});
