// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reboots, patches and removals on a cluster with old faults: what the plan says, and what goes down. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { rebooting } from "../../../ui/app/cluster/reboot_proposal.ts";
import { fullTest } from "../../support/full_tier.ts";
import { AT_STAKE, neglect } from "../applications/neglected.ts";
import type { Workloads } from "../applications/workloads.ts";
import { confirm, previewOf, readRows } from "../cli/page.ts";
import { readExplanation, runCommand } from "../drills/drill.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";

const SIZE = { controlPlanes: 1, workers: 2, spares: 0 };
const REBOOT = ["cluster", "reboot", "one", "--set", "workers"];

/** Collects the applications that have had no ready replica. */
function watchOutages({ site }: Fixture, workloads: Workloads): Set<string> {
  const down = new Set<string>();
  site.onStep.push(() => {
    for (const app of ["web", "halved", "queue", "abandoned", "guarded"]) {
      if (!workloads.podsOf(app).some(({ isEndpoint }) => isEndpoint)) {
        down.add(`acceptance/${app}`);
      }
    }
  });
  return down;
}

function countReboots({ site }: Fixture): number {
  return site.calls.all.filter(({ action }) => action === "reboot").length;
}

function listedIn(plan: string): string[] {
  return /--accept-downtime ([^\s"]+)/.exec(plan)?.[1]?.split(",").sort() ?? [];
}

Deno.test("a reboot takes one decision, which holds for that reboot only", async () => {
  await using fixture = await startFixture(SIZE);
  const { site } = fixture;
  const workloads = await neglect(fixture);
  const down = watchOutages(fixture, workloads);
  fixture.commandTimeoutMinutes = 20;
  let questions = 0;
  const { outcome, output } = await fixture.run(
    REBOOT,
    () => (questions++, Promise.resolve("accept")),
  );
  deepStrictEqual([outcome, questions, countReboots(fixture)], ["succeeded", 1, 2], output);
  deepStrictEqual(listedIn(output), AT_STAKE);
  deepStrictEqual([...down].filter((name) => !AT_STAKE.includes(name)), []);
  match(output, /is rebooted; still down: .*acceptance\/abandoned[^\n]*\n?$/);
  match(output, /still down: .*acceptance\/queue/);
  await fixture.wait(2);
  const explanation = (await readExplanation(fixture)).text;
  match(explanation, /abandoned-\S+ is not ready \(CreateContainerConfigError\)/);
  match(explanation, /queue-0 is\s+Pending/);
  doesNotMatch(explanation, /guarded|halved/);

  workloads.hasConfigMap = true;
  workloads.unschedulable.clear();
  await fixture.wait(1);
  deepStrictEqual((await readExplanation(fixture)).problems, []);
  down.clear();
  await fixture.ctl(`${REBOOT.join(" ")} --no-wait`);
  await site.until(
    "the budget holds the drain",
    () => site.waitCodes.includes("DrainBlockedByPDB"),
  );
  ok(!down.has("acceptance/guarded"));
});

Deno.test("--yes accepts nothing, and a stop offers the cheapest repair first", async () => {
  await using fixture = await startFixture(SIZE);
  const { site } = fixture;
  const workloads = await neglect(fixture);
  const down = watchOutages(fixture, workloads);
  const plan = await fixture.ctl("cluster upgrade one --talos 1.13.10 --dry-run");
  deepStrictEqual(listedIn(plan), AT_STAKE);
  const refusesTypo = async (command: string, file = "") =>
    match(
      await fixture.refused(`${command} --accept-downtime acceptance/halved,acceptance/typo`, file),
      /downtime of acceptance\/typo: cluster "one" has no such workload/,
    );
  await refusesTypo("cluster upgrade one --talos 1.13.10 --no-wait");
  await refusesTypo(
    "patch create env --cluster one --file FILE --no-wait",
    "machine: {env: {A: b}}",
  );
  await refusesTypo("cluster reboot one --no-wait");
  await refusesTypo("machine drain worker-1 --no-wait");
  await fixture.wait(1);
  deepStrictEqual(site.calls.all, []);
  const [failing, ready] = workloads.podsOf("halved");
  ok(failing && ready);
  // No drain repairs it by chance.
  failing.machine = ready.machine;
  const accepted = AT_STAKE.filter((name) => !name.endsWith("halved"));
  const upgrade = `cluster upgrade one --talos 1.13.10 --no-wait --accept-downtime ${accepted}`;
  deepStrictEqual(listedIn(await fixture.ctl(upgrade)), ["acceptance/halved"]);
  await refusesTypo("rollout resume one");
  await site.until(
    "the drain stops",
    () => site.waitCodes.includes("ReplicaNotReady"),
    20 * MINUTE_MS,
  );
  await fixture.wait(0.5);
  const { problems, text } = await readExplanation(fixture);
  const [problem] = problems;
  strictEqual(problem?.code, "ReplicaNotReady", text);
  match(
    problem.remedies[0]?.description ?? "",
    /kubectl delete pod --namespace acceptance halved-/,
  );
  const acceptance = problem.remedies.at(-1);
  strictEqual(acceptance?.args.join(" "), "rollout resume one --accept-downtime acceptance/halved");
  ok(!down.has("acceptance/halved"));
  await runCommand(fixture, acceptance);
  await site.until(
    "the upgrade ends",
    () => site.workers.every(({ version }) => version === "1.13.10"),
    20 * MINUTE_MS,
  );
  ok(!down.has("acceptance/web"));
});

fullTest("a patch that reboots takes the same decision", async () => {
  await using fixture = await startFixture(SIZE);
  const { site } = fixture;
  await neglect(fixture);
  await fixture.patch(
    "rules",
    'machine: {udev: {rules: ["1"]}}',
    `--set workers --accept-downtime ${AT_STAKE}`,
  );
  await site.until(
    "the patch is rolled out",
    () =>
      site.workers.every(({ config }) => config?.settings.udev === 1) &&
      countReboots(fixture) === 2,
    20 * MINUTE_MS,
  );
});

fullTest("a removal goes on when the downtime is accepted for its drain", async () => {
  await using fixture = await startFixture(SIZE);
  const { site } = fixture;
  const workloads = await neglect(fixture);
  const name = workloads.podsOf("guarded")[0]?.machine?.hostname ?? "";
  match(
    await fixture.ctl(`cluster scale one --remove ${name} --dry-run`),
    /acceptance\/guarded \(PodDisruptionBudget/,
  );
  match(
    await fixture.refused(`rollout resume one --accept-downtime ${AT_STAKE}`),
    /no such rollout or drain/,
  );
  match(await fixture.refused("rollout resume one --accept-downtime guarded"), /NAMESPACE\/NAME/);
  await fixture.remove(name);
  await fixture.wait(2);
  const isWiped = (): boolean => site.calls.to(fixture.machine(name), "wipe").length > 0;
  ok(!isWiped());
  await fixture.ctl(`rollout resume one --accept-downtime ${AT_STAKE}`);
  await site.until("the machine is wiped", isWiped);
});

fullTest(
  "the page's reboot accepts the workloads that its preview lists, if asked to",
  async () => {
    await using fixture = await startFixture(SIZE);
    const { site } = fixture;
    await neglect(fixture);
    const rows = (await readRows(fixture)).filter(({ role }) => role !== "control plane");
    const preview = (accepts: boolean) =>
      previewOf(fixture, rebooting("one", "", rows, false, accepts));
    match(String((await preview(false)).plan.notes), /These stop the drains .*acceptance\/queue/);
    const accepting = await preview(true);
    match(String(accepting.plan.notes), /Their downtime is accepted.*acceptance\/queue/);
    deepStrictEqual(listedIn(accepting.plan.command ?? ""), AT_STAKE);
    await confirm(fixture, accepting);
    await site.until("both workers reboot", () => countReboots(fixture) === 2, 20 * MINUTE_MS);
  },
);
