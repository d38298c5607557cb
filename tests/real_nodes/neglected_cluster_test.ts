// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// Both errors of a plan on a neglected cluster: a stop or an outage that it does not announce, and a
// decision that it asks for needlessly.

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { findResources } from "../../lib/cosi/typed.ts";
import { NodeDrain_State } from "../../proto/gen/batuta/drain_pb.ts";
import { ClusterDrainStatus } from "../../resources/maintenance/disruption.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { startRealCluster } from "./cluster.ts";
import { runCommand } from "./commands.ts";
import { repeat } from "./machines.ts";
import { AT_STAKE, neglect, NEGLECTED, UNHARMED } from "./neglected_workloads.ts";
import { watchReadyReplicas } from "./ready_replicas.ts";
import { explain, report, requireRequests, runSteps, type Step } from "./steps.ts";

const REBOOT = ["cluster", "reboot", "lab", "--set=workers"];

const ONE_DECISION: Step = {
  name: "neglected-reboot",
  async run(cluster, undo) {
    const { ctl, state, eventually } = cluster;
    const plan = await ctl([...REBOOT, "--dry-run"]);
    const listed = /--accept-downtime ([^\s"]+)/.exec(plan)?.[1]?.split(",").sort() ?? [];
    deepStrictEqual(listed, AT_STAKE.map((name) => `${NEGLECTED}/${name}`), plan);

    const stops = new Set<string>();
    const deployments = undo.use(watchReadyReplicas(cluster));
    undo.use(repeat(async () => {
      for (const { spec } of await findResources(state, ClusterDrainStatus)) {
        for (const { state, reason } of spec.drains) {
          if (state === NodeDrain_State.STOPPED) stops.add(reason);
        }
      }
    }));
    const args = [...REBOOT, "--yes", `--accept-downtime=${listed}`];
    const { hasSucceeded, output, timing } = await runCommand(cluster, { args });
    const lost = [...UNHARMED, "web"].filter((name) => !deployments.fewest.get(name));
    const requests = report(
      cluster,
      `${timing}, ${stops.size} unannounced stops, ${lost.length} workloads down without an acceptance`,
    );
    ok(hasSucceeded, output);
    requireRequests(requests);
    deepStrictEqual({ stops: [...stops], lost }, { stops: [], lost: [] });
    for (const down of [/neglected\/abandoned/, /neglected\/first-lost/]) {
      match(/is rebooted; still down: .*/.exec(output)?.[0] ?? output, down);
      await eventually(
        "explain names what is down",
        async () => match(await explain(cluster), down),
      );
    }
  },
};

Deno.test({
  name: "a neglected cluster reboots with one command and one decision (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup, { applications: ["web", "leader", "broken"] });
    await neglect(cluster);
    await runSteps(t, cluster, [ONE_DECISION]);
  },
});
