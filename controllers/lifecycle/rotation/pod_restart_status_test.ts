// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { PodRestartStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/rotation_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { PodRestartStatus, SecretRotation } from "../../../resources/rotation/rotation.ts";
import { clusterSecretsController } from "../../clusters/cluster_secrets.ts";
import { podRestartStatusController } from "./pod_restart_status.ts";

/** The phase that the restarts reach in a paused cluster without pods. */
async function phaseOf(rotationStep: RotationStep, also?: "locked" | "restored") {
  const kubernetes = { list: () => Promise.resolve([]), readPodCa: () => Promise.resolve("") };
  await using harness = startHarness(clusterSecretsController({ clock: systemClock }));
  const annotations: Record<string, string> = also === "locked"
    ? { [ANNOTATION_CLUSTER_LOCKED]: "" }
    : {};
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(LoadBalancerConfig, "c", { endpoints: ["[fdae::2]:6443"] });
  await harness.create(ClusterMaintenance, "c", { pause: {} });
  await harness.create(RestoreCheck, "c", { isResumed: also !== "restored" });
  await harness.create(Cluster, "c", {}, { annotations });
  await harness.eventually(ClusterSecret, "c");
  // The rotation has no certificates, so it must not reach the secrets.
  // The cast is safe: a cluster without machines gets no other calls.
  await harness.restart(podRestartStatusController({ clock: systemClock, kubernetes } as never));
  await harness.create(SecretRotation, "c", { rotationStep, awaitsPods: true });
  await harness.settled();
  return (await harness.find(PodRestartStatus, "c"))?.spec.phase ?? 0;
}

Deno.test("a pause holds the pod restarts only until the control planes have switched", async () => {
  strictEqual(await phaseOf(RotationStep.ACCEPT), 0);
  strictEqual(await phaseOf(RotationStep.ISSUE_FIRST) >= Phase.RESTARTING, true);
});

Deno.test("a lock and a restored state hold the pod restarts also after the switch", async () => {
  strictEqual(await phaseOf(RotationStep.ISSUE_FIRST, "locked"), 0);
  strictEqual(await phaseOf(RotationStep.ISSUE_FIRST, "restored"), 0);
});
