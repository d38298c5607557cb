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

Deno.test("the plan of each operation names the pause or the window that it will wait for", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.wait(0.5);
  const commands = [
    "cluster upgrade one --talos 1.13.10",
    "cluster upgrade one --kubernetes 1.35.1",
    "cluster rotate one talos-ca",
    "cluster defragment one",
    "cluster scale one --remove worker-1",
    "machine replace worker-1 --with spare-1",
    "machine wipe worker-1",
    "cluster reboot one",
  ];
  const expectHold = async (hold: RegExp): Promise<void> => {
    for (const command of commands) {
      const { output } = await fixture.run([...command.split(" "), "--dry-run"]);
      match(output, hold, `${command}: ${output}`);
    }
  };
  await fixture.ctl("cluster window create one --cron '0 0 1 6 *' --for 1h");
  await expectHold(/maintenance window opens/);
  await fixture.ctl("rollout pause one --reason audit");
  await expectHold(/paused: audit/);
});

Deno.test("no file of maintenance windows ends the pause of a rollout, nor does its deletion", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.ctl("rollout pause --all");
  await fixture.patch("rack", 'machine: {sysctls: {a: "1"}}', "--no-wait");
  await fixture.wait(0.5);
  await fixture.ctl("rollout pause one/rack --reason Monday");
  await fixture.ctl("rollout resume --all");
  const isPatched = (): boolean => fixture.machine("worker-1").config?.settings.sysctl === 1;
  await fixture.ctl(
    "apply -f FILE",
    "metadata: {type: ClusterMaintenances.batuta.altlinux.org, id: one}\n" +
      'spec: {windows: [{cron: "* * * * *", duration: 2h}]}',
  );
  await fixture.site.keeps("the patch waits", () => !isPatched(), 120_000);
  await fixture.ctl("delete clustermaintenance one");
  await fixture.site.keeps("the patch waits", () => !isPatched(), 120_000);
  match(await fixture.ctl("rollout resume one/rack"), /Releases patch rack/);
  await fixture.site.until("the worker has the patch", isPatched);
});

Deno.test("the server sets the author of a pause, and a repeated file changes nothing", async () => {
  await using fixture = await startFixture(SMALL);
  const file = "metadata: {type: ClusterMaintenances.batuta.altlinux.org, id: one}\n" +
    "spec: {pause: {reason: audit, author: root}}";
  await fixture.ctl("apply -f FILE", file);
  const stored = await fixture.ctl("get clustermaintenance one -o yaml");
  match(stored, /reason: audit/);
  doesNotMatch(stored, /root/);
  match(await fixture.ctl("apply -f FILE", file), /unchanged/);
});
