// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Uses the controls for daily operation in a browser, and checks each outcome on the server. @module */

import { ok } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { drainSteps, settingSteps, statusSteps } from "./controls/clusters.ts";
import { manifestSteps, riskSteps, secretSteps } from "./controls/configuration.ts";
import { setPause } from "./controls/fixture.ts";
import { memberSteps, outOfServiceSteps } from "./controls/forms.ts";
import { disruptionSteps, searchSteps, tokenSteps } from "./controls/operations.ts";
import { uiTest } from "./harness.ts";

uiTest("the controls of a running cluster", {
  machines: 3,
  cluster: true,
  secured: true,
  config: { risks: { canaryReboots: false } },
}, async (ui, t) => {
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await putResource(ui.state, Cluster, { id: "two", spec });
  await setPause(ui, false);
  const [cluster] = ui.fleet.world.clusters().values();
  ok(cluster);
  const page = await ui.open("/ui/clusters", { width: 1440, height: 900 });
  const fixture = { ui, page, cluster, t };
  await settingSteps(fixture);
  await tokenSteps(fixture);
  await disruptionSteps(fixture);
  await searchSteps(fixture);
  await drainSteps(fixture);
  await outOfServiceSteps(fixture);
  await memberSteps(fixture);
  await secretSteps(fixture);
  await manifestSteps(fixture);
  await riskSteps(fixture);
  await statusSteps(fixture);
});
