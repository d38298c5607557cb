// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { describeDisruptions } from "../../../cli/ctl/cluster/disruptions.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { startFixture } from "../world/fixture.ts";
import { JOB } from "../world/world.ts";

Deno.test("a Job runs once each time that it is set, and plans warn of its failure", async () => {
  await using fixture = await startFixture({});
  const checksLater = async (): Promise<string> => {
    await fixture.wait(1.5);
    return (await describeDisruptions(fixture.world.state, "one")).text;
  };
  await fixture.addHealthCheck("failing");
  await fixture.wait(1.5);
  match(
    (await fixture.run("cluster scale one --remove worker-1 --dry-run".split(" "))).output,
    /"storage" failed in its last run: it has exited; .* cannot stop a bad patch/,
  );
  fixture.world.isJobFailing = false;
  match(await checksLater(), /"storage" failed in its last run/);
  await fixture.site.user.edit(KubernetesHealthCheck, "storage", { job: `${JOB}\n# corrected` });
  match(await checksLater(), /"storage" passed in its last run/);
});
