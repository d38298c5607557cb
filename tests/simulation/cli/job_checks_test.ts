// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { startFixture } from "../drills/fixture.ts";
import { JOB } from "../safety/cluster.ts";

Deno.test("a Job runs once each time that it is set, and plans warn of its failure", async () => {
  await using fixture = await startFixture({});
  const outputLater = async (line: string): Promise<string> => {
    await fixture.wait(1.5);
    return (await fixture.run(line.split(" "))).output;
  };
  await fixture.addHealthCheck("failing");
  match(
    await outputLater("cluster scale one --remove worker-1 --dry-run"),
    /"storage" failed in its last run: it has exited; .* cannot stop a bad patch/,
  );
  fixture.world.isJobFailing = false;
  match(await outputLater("cluster disruptions one"), /"storage" failed in its last run/);
  await fixture.site.user.edit(KubernetesHealthCheck, "storage", { job: `${JOB}\n# corrected` });
  match(await outputLater("cluster disruptions one"), /"storage" passed in its last run/);
});
