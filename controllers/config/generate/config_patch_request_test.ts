// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { ConfigPatchRequest, MachineRequest } from "../../../resources/provider/machine_request.ts";
import { configPatchRequestController } from "./config_patch_request.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

Deno.test("configPatchRequestController() patches the machine provisioned for the request", async () => {
  await using harness = startHarness(configPatchRequestController());
  const labels = { [LABEL_INFRA_PROVIDER_ID]: "vms", [LABEL_MACHINE_REQUEST]: "r1" };
  const data = "machine: { network: { hostname: r1 } }";
  await harness.create(ConfigPatchRequest, "000-hostname-r1", { data }, { labels });
  const { reason } = await harness.eventuallyWaits(
    "config.ConfigPatchRequestController",
    "000-hostname-r1",
  );
  strictEqual(reason, "waiting for the requested machine to join");
  await harness.create(Link, ID, {}, { labels });
  const patch = await harness.eventually(ConfigPatch, "000-hostname-r1");
  strictEqual(patch.spec.data, data);
  strictEqual(patch.metadata.labels[LABEL_MACHINE], ID);
  await harness.create(ClusterMachine, ID, {});
  await harness.create(MachineRequest, "r1", {});
  await harness.teardown(MachineRequest, "r1");
  await harness.teardown(ConfigPatchRequest, "000-hostname-r1");
  await harness.settled();
  strictEqual((await harness.find(ConfigPatch, "000-hostname-r1"))?.spec.data, data);
  await harness.destroy(ClusterMachine, ID);
  await harness.restart();
  await harness.eventuallyGone(ConfigPatch, "000-hostname-r1");
});
