// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Manages one cluster of emulated machines as a pipeline does: with Terraform, plans and secrets.

import { putResource } from "../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { planChange, planCreation, refuseBadPatch, refuseUpgradeOfManaged } from "./plan_steps.ts";
import { holdPruning } from "./pruning_steps.ts";
import { useSecret } from "./secret_steps.ts";
import { startPipeline } from "./site.ts";
import {
  createWithTerraform,
  destroyWithTerraform,
  updateWithTerraform,
} from "./terraform_steps.ts";

const STEPS = {
  "a plan refuses a new cluster whose patch gives no configuration": planCreation,
  "Terraform creates a cluster, and its plan settles": createWithTerraform,
  "ctl diff and a dry run show diffs, reboots and host names": planChange,
  "Terraform changes the cluster, and its plan settles": updateWithTerraform,
  "ctl apply refuses a patch that gives no configuration, unless forced": refuseBadPatch,
  "a secret rolls out and is rotated, and nothing shows its value": useSecret,
  "an emptied manifest group deletes nothing before an acknowledgement": holdPruning,
  "ctl refuses to upgrade a cluster of an active git source": refuseUpgradeOfManaged,
  "Terraform destroys the nodes, then the sets, then the cluster": destroyWithTerraform,
};

Deno.test("a pipeline manages a cluster", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startPipeline(cleanup);
  const spec = { controlPlaneWatch: "1s" };
  await putResource(site.server.state, ClusterMaintenance, { id: CLUSTER, spec });
  for (const [name, step] of Object.entries(STEPS)) {
    if (!await test.step(name, () => step(site))) break;
  }
});
