// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { strictEqual } from "node:assert/strict";
import { createResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { uiTest } from "../harness.ts";

uiTest("the overview shows the backup interval as a user types it", { machines: 0 }, async (ui) => {
  await createResource(ui.state, Cluster, "one", {
    spec: {
      talosVersion: "1.12.11",
      kubernetesVersion: "1.34.1",
      backupConfiguration: { enabled: true, interval: { seconds: 21_600n } },
    },
  });
  const page = await ui.open("/ui/clusters/one");
  const figure = page.getByRole("link", { name: /^Last backup/ });
  strictEqual(await figure.getByText(/^Every/).innerText(), "Every 6h");
});
