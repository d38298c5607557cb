// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier full

/** Checks through the real CLI that a plan says what waits, and that the machines then do so. @module */

import { doesNotMatch, match, ok } from "node:assert/strict";
import { startFixture } from "../world/fixture.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 2 };

Deno.test("the global pause holds new machines, and the pause of their cluster does not", async () => {
  await using fixture = await startFixture(SMALL);
  const [worker, controlPlane] = [fixture.machine("spare-1"), fixture.machine("spare-2")];
  const wasCalled = (machine: unknown): boolean =>
    fixture.site.calls.all.some((call) => call.machine === machine);
  await fixture.wait(0.5);
  await fixture.ctl("rollout pause one");
  await fixture.ctl("rollout pause --all --reason outage");
  const waits = /will wait: all clusters are paused.*outage/;
  match(
    await fixture.ctl(`cluster create two --control-planes ${controlPlane.id} --no-wait`),
    waits,
  );
  match(await fixture.ctl("cluster scale one --add spare-1 --no-wait"), waits);
  await fixture.wait(2);
  ok(!wasCalled(worker) && !wasCalled(controlPlane), fixture.site.timeline);
  await fixture.ctl("cluster lock two");
  match(await fixture.ctl("rollout resume --all"), /Releases the installation of 1 machine in one/);
  await fixture.site.until("the worker is configured", () => worker.config !== undefined);
});

Deno.test("the plan of --now waits for a pause, but not for the window", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.wait(0.5);
  await fixture.ctl("cluster window create one --cron '0 0 1 6 *' --for 1h");
  const plan = (flags: string): Promise<string> =>
    fixture.ctl(
      `patch create cve -c one -f FILE --dry-run ${flags}`,
      'machine: {sysctls: {a: "1"}}',
    );
  match(await plan(""), /will wait/);
  doesNotMatch(await plan("--now"), /will wait/);
  await fixture.ctl("rollout pause one");
  match(await plan("--now"), /will wait: the cluster is paused/);
});
