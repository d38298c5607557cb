// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { startHarness } from "../../lib/cosi/testing.ts";
import type { Content } from "../../lib/cosi/typed.ts";
import type { LabelsAndTaints } from "../../adapters/kubernetes/node_metadata.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion, ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { clusterSecretsController } from "../clusters/cluster_secrets.ts";
import { nodeMetadataController } from "./node_metadata.ts";

const CONFIG = `version: v1alpha1
machine:
  type: worker
  nodeTaints:
    dedicated: db:NoSchedule
`;

async function startWorker(applied: Content<typeof ClusterMachineConfigStatus>["spec"]) {
  let node: LabelsAndTaints = { name: "w", resourceVersion: "1", labels: {}, taints: [] };
  const controller = nodeMetadataController({
    clock: systemClock,
    kubernetes: {
      readNodeMetadata: () => Promise.resolve({ ...node, labels: {} }),
      patchNodeMetadata: (_target, change) => Promise.resolve(void (node = change)),
    },
  });
  const harness = startHarness(clusterSecretsController({ clock: systemClock }), controller);
  const labels = { [LABEL_CLUSTER]: "c" };
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(LoadBalancerConfig, "c", { endpoints: ["[fdae::2]:6443"] });
  await harness.create(Cluster, "c", {});
  await harness.eventually(ClusterSecret, "c");
  await harness.create(ClusterMachineIdentity, "m", { nodename: "w" }, { labels });
  await harness.create(ClusterMachineConfigStatus, "m", applied, { labels });
  await harness.create(ClusterMachine, "m", {}, { labels });
  return { harness, controller, labels, taints: () => node.taints };
}

Deno.test("a worker gets nothing restricted from a change of its own configuration", async () => {
  const { harness, taints } = await startWorker({
    redactedCurrentMachineConfig: CONFIG,
    plannedTaints: ["dedicated=db:NoSchedule"],
    drift: { applied: "version: v1alpha1\nmachine: {type: worker}\n" },
  });
  await using _ = harness;
  await harness.settled();
  deepStrictEqual(taints(), []);
});

Deno.test("a taint that release 0.3.0 stored and ignored waits for a user", async () => {
  // That release stored the applied configuration, and no `plannedTaints`.
  const { harness, controller, labels, taints } = await startWorker({
    redactedCurrentMachineConfig: CONFIG,
  });
  await using _ = harness;
  let id = "";
  await harness.eventuallyWaits(controller.name, "m", (wait) => {
    id = /rollout approve ([\w-]+)/.exec(JSON.stringify(wait))?.[1] ?? "";
    ok(id);
  });
  await harness.settled();
  deepStrictEqual(taints(), []);
  await harness.create(RiskAcknowledgement, id, {}, { labels });
  await harness.settled();
  deepStrictEqual(taints(), [{ key: "dedicated", value: "db", effect: "NoSchedule" }]);
});
