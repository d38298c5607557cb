// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { canRunRealNodes } from "../support/lab_server.ts";
import { startRealCluster } from "./cluster.ts";
import { sysctls } from "./patches.ts";
import { expectRollback } from "./trials.ts";

Deno.test({
  name: "a patch that cuts off real pods stops at one machine, which heals (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup, {
      talos: "1.14.0",
      workers: 1,
      applications: ["web"],
    });
    await cluster.ctl(["cluster", "set", "lab", "--control-plane-watch=0s"]);
    // The Node stays Ready, and starting a pod would switch forwarding on again.
    await expectRollback(cluster, {
      name: "no-forwarding",
      patch: sysctls({ "net.ipv4.ip_forward": "0" }),
      scope: "cluster",
    });
  },
});
