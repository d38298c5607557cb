// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Runs the rollout verbs after each other, with the real CLI in virtual time.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { startFixture } from "../world/fixture.ts";

const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };

function labelPatch(name: string): string {
  return `machine: {nodeLabels: {${name}: "1"}}`;
}

for (
  const [earlier, later] of [["rollout pause one", "rollout pause --all"], [
    "rollout pause --all",
    "rollout pause one",
  ]] as const
) {
  Deno.test(`a rolling reboot with --now passes "${earlier}", but not a later "${later}"`, async () => {
    await using fixture = await startFixture(SMALL);
    await fixture.ctl(earlier);
    await fixture.ctl("cluster reboot one --now --no-wait");
    await fixture.nextCall("reboot");
    await fixture.ctl(later);
    await fixture.wait(4);
    strictEqual(fixture.site.calls.all.filter(({ action }) => action === "reboot").length, 1);
    await fixture.ctl(later.replace("pause", "resume"));
    await fixture.nextCall("reboot");
  });
}

Deno.test("a second pause neither shortens the first one nor drops its reason", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.ctl("rollout pause one");
  await fixture.patch("waiting", labelPatch("waiting"));
  await fixture.wait(0.5);
  let previous: string | undefined;
  for (const target of ["one", "one/waiting", "--all"]) {
    await fixture.ctl(`rollout pause ${target} --reason sale`);
    if (previous !== undefined) await fixture.ctl(`rollout resume ${previous}`);
    previous = target;
    const { output } = await fixture.run(["rollout", "pause", target, "--for", "10s"]);
    await fixture.wait(1);
    deepStrictEqual(fixture.site.calls.all.map(({ action }) => action), []);
    match(output, /resume it first/);
    match((await fixture.run(["explain", "one"])).output, /sale/);
  }
});

Deno.test("a short pause does not end the pause of a restored server", async () => {
  await using fixture = await startFixture(SMALL);
  const restore = fixture.backUpServer();
  await fixture.patch("newer", labelPatch("newer"));
  await fixture.wait(2);
  await restore();
  await fixture.wait(1);
  await fixture.ctl("rollout pause one --for 10s");
  await fixture.wait(2);
  ok(fixture.world.machines.every(({ config }) => config?.text.includes("newer")));
  match((await fixture.run(["rollout", "resume", "one", "--dry-run"])).output, /Ends the pause/);
});

Deno.test("a repeated undo leaves the earlier patch alone", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.patch("good", labelPatch("good"));
  await fixture.wait(2);
  await fixture.ctl("rollout pause one");
  await fixture.patch("mistake", labelPatch("mistake"));
  await fixture.wait(0.5);
  await fixture.ctl("rollout undo One/CONFIG");
  for (const target of ["one/config", "one/config", "one", "one/"]) {
    const { outcome, output } = await fixture.run(["rollout", "undo", target]);
    ok(outcome === "failed" || !output.includes("Undoes patch good"), output);
    await fixture.wait(0.5);
  }
  match((await fixture.run(["rollout", "undo", "one/good"])).output, /Undoes patch good/);
});

Deno.test("a worker whose Node has another name is skipped by its host name", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.ctl("rollout skip WORKER-1");
  await fixture.ctl("rollout skip worker-1");
  await fixture.patch("newer", labelPatch("newer"));
  await fixture.wait(2);
  const skipped = fixture.world.machines.filter(({ config }) => !config?.text.includes("newer"));
  deepStrictEqual(skipped.map(({ hostname }) => hostname), ["worker-1"]);
});
