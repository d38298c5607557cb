// SPDX-License-Identifier: AGPL-3.0-or-later

// Takes the README screenshot: the start page of a real server with a simulated fleet.

import { putResource } from "../../lib/cosi/typed.ts";
import { OngoingTask } from "../../resources/cluster/cluster_statuses.ts";
import { ROOT } from "../../scripts/tree.ts";
import { startUi } from "./harness.ts";
import { fillFleet } from "./large_fleet.ts";
import { untilLoaded } from "./screens.ts";

function patch(cluster: string, name: string): string {
  const labels = { "omni.sidero.dev/cluster": cluster };
  const metadata = { type: "ConfigPatches.omni.sidero.dev", id: `500-${cluster}-${name}`, labels };
  return JSON.stringify({ metadata, spec: { data: `machine: {nodeLabels: {${name}: "on"}}` } });
}

await using ui = await startUi({ secured: true });
await fillFleet(ui.server, 24, [["prod", 12], ["staging", 8], ["", 4]]);
await putResource(ui.state, OngoingTask, {
  id: "staging-talos-upgrade",
  spec: {
    title: "Upgrading Talos of staging",
    resourceId: "staging",
    details: { case: "talosUpgrade", value: {} },
  },
});
const patches = [patch("staging", "ntp"), patch("prod", "ntp"), patch("staging", "mirrors")];
const [code, output] = await ui.shell(`echo '${patches.join("\n---\n")}' | batuta ctl apply -f -`);
if (code !== 0) throw new Error(output);
const page = await ui.open("/ui/", { width: 1360, height: 1056 });
await page.getByText("500-staging-mirrors").waitFor();
await untilLoaded(page);
await page.screenshot({ path: `${ROOT}/docs/fleet.png`, caret: "initial" });
