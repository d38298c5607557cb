// SPDX-License-Identifier: AGPL-3.0-or-later

/** A held commit stops what it corrects, and the advice of `explain` ends the incident. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { fullTest } from "../../support/full_tier.ts";
import { followAdvice, readExplanation } from "../drills/drill.ts";
import { NEXT } from "../rollouts/operations.ts";
import { LAYOUT } from "../world/cluster.ts";
import { type Fixture, type FixtureOptions, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import type { Document } from "../world/repository.ts";
import { MINUTE_MS } from "../world/site.ts";
import { UNHEALTHY } from "../world/versions.ts";

async function startInGit(source = "", options: FixtureOptions = {}): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 1, ...options });
  ok(await fixture.repository.adopt(source), fixture.site.timeline);
  return fixture;
}

/** Edits the Cluster document, and syncs. */
async function push(fixture: Fixture, fields: Partial<Document>): Promise<string> {
  fixture.repository.push(([cluster]) => Object.assign(cluster ?? {}, fields));
  return (await fixture.attempt("source sync fleet")).output;
}

function membersWith({ site }: Fixture, has: (machine: Machine) => unknown): string[] {
  return [...site.controlPlanes, ...site.workers].filter(has).map(({ hostname }) => hostname);
}

/** The machines that have a change stay the only ones, and the advice then takes it back. */
async function expectStopped(
  fixture: Fixture,
  has: (machine: Machine) => unknown,
  maxSteps = 1,
): Promise<string[]> {
  const { length } = membersWith(fixture, has);
  ok(length > 0 && length < 3, fixture.site.timeline);
  await fixture.site.keeps(
    "no further machine gets the change",
    () => membersWith(fixture, has).length <= length,
    10 * MINUTE_MS,
  );
  const { text } = await readExplanation(fixture);
  match(text, /^Action required: commit \w{7} of git source fleet is held/, text);
  strictEqual(text.match(/^Action required/gm)?.length, 1, text);
  fixture.requireInTheEnd("lacks the change", (machine) => !has(machine));
  return await followAdvice(fixture, maxSteps);
}

/** Makes the next commit need a confirmation, which is for another machine than the canary. */
function dropWorker(fixture: Fixture, has: (machine: Machine) => unknown): void {
  const { id } = fixture.site.workers.findLast((each) => !has(each)) ?? {};
  ok(fixture.repository.follow(`In clusters/one.yaml, remove ${id}`));
  fixture.size.workers--;
}

const PATCH = { name: "tuning", inline: { machine: { sysctls: { a: "1" } } } };
const hasPatch = ({ config }: Machine): boolean => config?.settings.sysctl === 1;

Deno.test("a held commit stops the patch that it deletes", async () => {
  await using fixture = await startInGit();
  await push(fixture, { patches: [PATCH] });
  await fixture.nextCall("configure");
  dropWorker(fixture, hasPatch);
  match(await push(fixture, { patches: [] }), /GitConfirmationRequired/);
  match((await expectStopped(fixture, hasPatch)).join(), /rollout approve source\/fleet\//);
});

Deno.test("pausing the source releases no stop, and stops no repair by hand", async () => {
  await using fixture = await startInGit();
  await push(fixture, { patches: [PATCH] });
  await fixture.nextCall("configure");
  dropWorker(fixture, hasPatch);
  await push(fixture, { patches: [] });
  const { length } = membersWith(fixture, hasPatch);
  await fixture.ctl("rollout pause source/fleet");
  const count = (): number => membersWith(fixture, hasPatch).length;
  await fixture.site.keeps("no further machine gets it", () => count() <= length, 5 * MINUTE_MS);
  const id = fixture.site.list(ConfigPatch)[0]?.metadata.id ?? "";
  await fixture.site.user.edit(ConfigPatch, id, { data: 'machine: {sysctls: {a: "2"}}' });
  const isRepaired = ({ config }: Machine): boolean => config?.settings.sysctl === 2;
  await fixture.site.until(
    "all have the repair",
    () => membersWith(fixture, isRepaired).length === 3,
    15 * MINUTE_MS,
  );
});

fullTest("a held commit stops no patch that it keeps", async () => {
  await using fixture = await startInGit();
  await push(fixture, { patches: [PATCH] });
  await fixture.nextCall("configure");
  dropWorker(fixture, hasPatch);
  match(await push(fixture, {}), /GitConfirmationRequired/);
  await fixture.site.until("all have it", () => membersWith(fixture, hasPatch).length === 3);
});

fullTest("a held commit stops the change of extensions that it takes back", async () => {
  await using fixture = await startInGit();
  const systemExtensions = ["siderolabs/iscsi-tools"];
  await push(fixture, { systemExtensions });
  await fixture.wait(10);
  const before = fixture.machine("cp-1").schematic;
  const has = ({ schematic }: Machine): boolean => schematic !== before;
  await push(fixture, { systemExtensions: [] });
  await fixture.site.until("one has it", () => membersWith(fixture, has).length > 0);
  dropWorker(fixture, has);
  match(await push(fixture, { systemExtensions }), /GitConfirmationRequired/);
  await expectStopped(fixture, has);
});

fullTest(
  "with staged patches, a revert does not wait for the rollout that it takes back",
  async () => {
    await using fixture = await startInGit("--upgrades staged-all");
    await push(fixture, { patches: [PATCH] });
    await fixture.nextCall("configure");
    await push(fixture, { patches: [] });
    await fixture.site.keeps(
      "the patch does not reach all machines",
      () => membersWith(fixture, hasPatch).length < 3,
      10 * MINUTE_MS,
    );
    deepStrictEqual(membersWith(fixture, hasPatch), []);
    strictEqual(fixture.world.get(GitSourceStatus, "fleet").spec.code, "");
  },
);

fullTest("a reverted Kubernetes upgrade stops, and its approval takes it back", async () => {
  await using fixture = await startInGit();
  const has = ({ config }: Machine) => config?.text.includes(`:v${NEXT.kubernetes}`);
  await push(fixture, { kubernetes: { version: `v${NEXT.kubernetes}` } });
  await fixture.site.until("one has it", () => membersWith(fixture, has).length > 0);
  const held = await push(fixture, { kubernetes: { version: `v${LAYOUT.kubernetes}` } });
  match(held, /GitRiskNotAcknowledged/);
  match((await expectStopped(fixture, has)).join(), /rollout approve one-/);
});

fullTest(
  "after a failed upgrade of the only control plane, the advice leads from the revert to its approval",
  async () => {
    await using fixture = await startInGit("", { workers: 1 });
    await push(fixture, { talos: { version: `v${UNHEALTHY}` } });
    await fixture.nextCall("reboot", "cp");
    fixture.requireInTheEnd("is back", ({ version }) => version !== UNHEALTHY);
    const steps = await followAdvice(fixture, 2);
    match(steps.join("\n"), /one\.yaml .* talos\.version to v1\.13\.0.*\n.*rollout approve one-/);
  },
);

Deno.test("a source that may wipe keeps a replacement by hand, and the advice is to commit it", async () => {
  await using fixture = await startInGit("--allow-destructive");
  const [dead, spare] = [fixture.machine("worker-2"), fixture.machine("spare-1")];
  fixture.kill("worker-2");
  fixture.losses.erasable.add(dead.id);
  await fixture.wait(3);
  await fixture.ctl(`machine replace ${dead.id} --with ${spare.id} --release`);
  // An unrelated commit does not make the wipe its own.
  match(await push(fixture, { patches: [PATCH] }), /GitConfirmationRequired/);
  for (const target of [["one"], []]) {
    const { problems: [first], text } = await readExplanation(fixture, target);
    const [edit, approval] = first?.remedies ?? [];
    match(edit?.description ?? "", new RegExp(`one\\.yaml .*replace ${dead.id} with ${spare.id}`));
    deepStrictEqual([approval?.loss, approval?.machines], ["disk", [spare.id]], text);
    match(approval?.loses ?? "", /spare-1/);
  }
  strictEqual((await followAdvice(fixture, 1)).length, 1);
  deepStrictEqual(fixture.site.calls.to(spare, "wipe"), []);
  doesNotMatch(await fixture.ctl("source status fleet"), /Held back/);
});

Deno.test("only a command that a sync would undo warns of git", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  await fixture.repository.export();
  // A process prints each warning once, so no other test may have this name.
  await fixture.ctl("source create warner https://git.example/fleet.git");
  for (const command of ["rollout skip worker-1", "cluster set one --skip-hooks a"]) {
    doesNotMatch(await fixture.ctl(command), /git source/);
  }
  const annotations = { [SETTINGS.skippedHooks.key]: "b" };
  fixture.repository.push(([cluster]) => Object.assign(cluster ?? {}, { annotations }));
  await fixture.ctl("source sync warner");
  match(await fixture.ctl("cluster set one --skip-hooks a"), /git source warner manages/);
});
