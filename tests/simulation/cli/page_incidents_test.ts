// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// What the web interface says during an incident, and whether its buttons end it.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { acknowledgement } from "../../../ui/app/cluster/risk_proposal.ts";
import { pauseProposal } from "../../../ui/app/cluster/verb_proposals.ts";
import { planSkips } from "../../../ui/core/operations/skip_plan.ts";
import { weightOf } from "../../../ui/core/preview/preview_result.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Fixture, type FixtureOptions, startFixture } from "../world/fixture.ts";
import { CRASHING } from "../world/versions.ts";
import { labelsOf } from "../world/world.ts";
import {
  confirm,
  previewButton,
  previewOf,
  readBadge,
  readProblems,
  readProgress,
  readRows,
  sentencesOf,
  untilCard,
} from "./page.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";

const BAD = "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}";

function scenario(
  name: string,
  run: (fixture: Fixture) => Promise<void>,
  options: FixtureOptions = {},
): void {
  Deno.test(name, async () => {
    await using fixture = await startFixture({
      controlPlanes: 1,
      workers: 2,
      spares: 0,
      ...options,
    });
    await run(fixture);
  });
}

function having({ world }: Fixture, text: string): string[] {
  return world.machines.filter(({ config }) => config?.text.includes(text))
    .map(({ hostname }) => hostname);
}

async function press(fixture: Fixture, card: Operation, label: string): Promise<string> {
  const preview = await previewButton(fixture, card, label);
  await confirm(fixture, preview);
  return sentencesOf(fixture, preview).join("\n");
}

/** Requires that the card advises what `explain` does, and returns the labels of those buttons. */
async function readAdvice(fixture: Fixture, { obstacle, actions }: Operation): Promise<string[]> {
  const { output } = await fixture.run(["explain", "one"]);
  const buttons = actions.filter(({ isRemedy }) => isRemedy);
  const commands = obstacle?.remedies.map(({ command }) => command) ?? [];
  deepStrictEqual(commands.filter((command) => !output.includes(command)), [], output);
  deepStrictEqual(buttons.filter(({ command }) => !commands.includes(command)), []);
  return buttons.map(({ label }) => label);
}

scenario(
  "a healthy upgrade raises no alert, and one machine is down at a time",
  async (fixture) => {
    const { talos, kubernetes } = NEXT;
    await fixture.ctl(`cluster upgrade one --talos ${talos} --kubernetes ${kubernetes} --no-wait`);
    const [ready, kinds] = [new Set<number>(), new Set<string>()];
    for (let turn = 0;; turn++) {
      ok(turn < 1_000, "the upgrade ends");
      const alerts = (await readProblems(fixture))
        .filter(({ needsPerson, isOutage, isFault }) => needsPerson || isOutage && isFault);
      deepStrictEqual(alerts.map(({ reason }) => reason), []);
      ready.add((await readRows(fixture)).filter(({ isReady }) => isReady).length);
      const running = (await readProgress(fixture)).operations.filter(({ phase }) =>
        phase === "progressing"
      );
      if (running.length === 0 && kinds.has("kubernetes")) break;
      for (const { kind } of running) kinds.add(kind);
      await fixture.site.step();
    }
    deepStrictEqual([[...ready].sort(), [...kinds]], [[2, 3], ["talos", "kubernetes"]]);
    ok(fixture.world.machines.every(({ version }) => version === talos));
  },
);

scenario("a rolled back patch has one state, is tried again, and is undone", async (fixture) => {
  const headline = /^Patch pods was rolled back on worker-\d; the other 2 machines are untouched$/;
  await fixture.patch("pods", BAD);
  await untilCard(fixture, headline);
  await fixture.wait(3);
  const card = await untilCard(fixture, headline);
  deepStrictEqual(card.machines.map(({ phase }) => phase), ["rolled-back", "queued", "queued"]);
  deepStrictEqual(await readAdvice(fixture, card), ["Undo", "Resume this rollout"]);
  strictEqual(await readBadge(fixture), "rolled back");
  await press(fixture, card, "Resume this rollout");
  await fixture.site.until(
    "one machine has it again",
    () => having(fixture, "no-such").length === 1,
  );
  await press(fixture, await untilCard(fixture, headline), "Undo");
  await fixture.wait(2);
  deepStrictEqual([having(fixture, "no-such"), fixture.site.list(ConfigPatch)], [[], []]);
  deepStrictEqual(await readProblems(fixture), []);
});

scenario("a lost machine is worse than a rolled back patch", async (fixture) => {
  await fixture.patch("pods", BAD);
  const { machines: [canary] } = await untilCard(fixture, /was rolled back/);
  fixture.powerOff(canary?.name === "worker-1" ? "worker-2" : "worker-1");
  await fixture.wait(10);
  strictEqual(await readBadge(fixture), "not ready");
});

scenario(
  "an undo heals the canary of a paused cluster, and nothing else changes",
  async (fixture) => {
    await confirm(
      fixture,
      await previewOf(fixture, pauseProposal("pause", "all", { reason: "outage" })),
    );
    await fixture.patch("pods", BAD);
    const waiting = await untilCard(
      fixture,
      /^Patch pods waits: all clusters are paused.*: outage/,
    );
    await fixture.wait(2);
    deepStrictEqual(await readAdvice(fixture, waiting), ["Resume all clusters"]);
    strictEqual(await readBadge(fixture), "paused");
    deepStrictEqual(having(fixture, "no-such"), []);
    match(
      await press(fixture, waiting, "Resume all clusters"),
      /Releases patch pods on 2 machines/,
    );
    await fixture.site.until("the canary has it", () => having(fixture, "no-such").length === 1);
    await fixture.ctl("rollout pause one");
    const failed = await untilCard(fixture, /^Patch pods has failed on/);
    await fixture.patch("tier", "machine: {nodeLabels: {tier: gold}}");
    match(await press(fixture, failed, "Undo"), /Undoes patch pods in cluster one/);
    await fixture.site.until("no machine has it", () => having(fixture, "no-such").length === 0);
    await untilCard(fixture, /^Patch tier waits: the cluster is paused/);
    deepStrictEqual(having(fixture, "tier: gold"), []);
  },
);

scenario("a forgotten drain blocks an upgrade until it is uncordoned", async (fixture) => {
  await fixture.ctl("cluster set one --max-unavailable 1");
  await fixture.ctl("machine drain worker-2");
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  const card = await untilCard(
    fixture,
    /^The Talos upgrade is blocked: .* worker-2, which is drained/,
  );
  strictEqual((await readProgress(fixture)).secondsLeft, 0);
  match((await readProblems(fixture))[0]?.reason ?? "", /which is drained/);
  deepStrictEqual(await readAdvice(fixture, card), ["Uncordon worker-2"]);
  await press(fixture, card, "Uncordon worker-2");
  const { site, world } = fixture;
  await site.until(
    "all are upgraded",
    () => world.machines.every(({ version }) => version === NEXT.talos),
  );
});

scenario("a failed upgrade is tried again, and undone", async (fixture) => {
  await fixture.ctl(`cluster upgrade one --talos ${CRASHING} --no-wait`);
  await untilCard(fixture, /^The Talos upgrade has failed on cp-1/);
  await fixture.wait(2);
  const card = await untilCard(fixture, /^The Talos upgrade has failed on cp-1/);
  deepStrictEqual(await readAdvice(fixture, card), ["Undo", "Resume this rollout"]);
  await press(fixture, card, "Resume this rollout");
  await fixture.nextCall("reboot", "cp-1");
  await press(fixture, await untilCard(fixture, /has failed on cp-1/), "Undo");
  await fixture.wait(5);
  deepStrictEqual([await readBadge(fixture), await readProblems(fixture)], ["running", []]);
});

scenario(
  "an upgrade goes on without a skipped worker, which follows when it is resumed",
  async (fixture) => {
    const { id, hostname: name } = fixture.machine("worker-1");
    const choose = async (label: "Skip" | "Resume") =>
      confirm(
        fixture,
        await previewOf(fixture, { plan: (api) => planSkips(api, label, [{ id, name }]) }),
      );
    const behind = () => fixture.world.machines.filter(({ version }) => version !== NEXT.talos);
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
    await choose("Skip");
    await fixture.site.until("the others are upgraded", () => behind().length === 1);
    await fixture.wait(5);
    deepStrictEqual(behind().map(({ hostname }) => hostname), [name]);
    await choose("Resume");
    await fixture.site.until("it is upgraded", () => behind().length === 0);
  },
);

scenario("every client reports an outage of four of six nodes", async (fixture) => {
  fixture.powerOff("worker-1");
  fixture.crashKubelet("worker-2", "worker-3", "worker-4");
  await fixture.wait(6);
  const lines = (await readProblems(fixture)).map(({ count, reason }) => `${count} ${reason}`).join(
    "\n",
  );
  match(lines, /^3 .*kubelet/m);
  match(lines, /^1 .*not connected/m);
  strictEqual((await readRows(fixture)).filter(({ isReady }) => isReady).length, 2);
  const output = async (line: string) => (await fixture.run(line.split(" "))).output;
  match(await output("explain"), /kubelet.*\n(?:.*\n)*? +Cluster: +one/);
  match(await output("machine list"), /(kubelet[^]*){3}/);
  match(await output("cluster list"), /^.* in one: .*kubelet.*\(3 machines\)$/m);
  match(await output("cluster list -o json"), /"MachineDisconnected"/);
  match(await output("cluster status one"), /! .*kubelet/);
}, { workers: 5 });

scenario("a problem of no single machine is shown everywhere", async (fixture) => {
  // The pause keeps the patch from the machines, so all of them stay ready.
  await fixture.ctl("rollout pause one");
  const data = 'apiVersion: v1alpha1\nkind: HostnameConfig\nauto: "off"\nhostname: db-1\n';
  await fixture.site.user.put(ConfigPatch, "500-name", { labels: labelsOf(false), spec: { data } });
  await fixture.wait(2);
  match((await readProblems(fixture))[0]?.reason ?? "", /the same host name "db-1"/);
  match(await fixture.ctl("machine list"), /^Action required in one: .*"db-1"/m);
  doesNotMatch(await fixture.ctl("machine list -o json"), /Action required/);
  strictEqual(await readBadge(fixture), "action required");
});

scenario("the pages lead with a lost quorum, and their remedies end it", async (fixture) => {
  const cause = /etcd has lost its quorum: 2 of 3 control planes are (?:off|down)/;
  fixture.powerOff("cp-2", "cp-3");
  await fixture.wait(6);
  const lines = await readProblems(fixture);
  deepStrictEqual(lines.map(({ reason }) => cause.test(reason)), [true]);
  const [{ reason = "", symptoms = [], remedies = [] } = {}] = onlyCauses(
    (await readProgress(fixture)).otherFaults,
  );
  match(reason, cause);
  match(symptoms.map((each) => each.reason).join(), /not connected/);
  const [powerOn, recover] = remedies;
  match(`${powerOn?.description} ${powerOn?.loses}`, /^Power on cp-2.*cp-3.* nothing$/);
  doesNotMatch(remedies.map(({ description }) => description).join(), /replace|fdae:/);
  match(recover?.command ?? "", /^batuta ctl cluster recover one /);
}, { controlPlanes: 3, workers: 0 });

scenario(
  "an approval of held deletions names the wipes, and covers no other machines",
  async (fixture) => {
    const [kept, wiped] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
    for (const { id } of [kept, wiped]) {
      await fixture.world.state.teardown(
        refOf(MachineSetNode, id),
      );
    }
    const propose = async () => {
      await fixture.wait(2);
      const [risk] = fixture.site.list(ClusterRiskStatus)[0]?.spec.risks ?? [];
      ok(risk);
      return acknowledgement(risk, "", true);
    };
    const ofBoth = await propose();
    const first = await previewOf(fixture, ofBoth);
    match(sentencesOf(fixture, first).join(), /Drains and wipes 2 machines that/);
    strictEqual(weightOf(first), "dataLoss");
    await fixture.ctl("machine wipe worker-1 --cancel");
    const ofOne = await propose();
    match((await previewOf(fixture, ofBoth)).problems.join(), /This risk has changed or ended/);
    const second = await previewOf(fixture, ofOne);
    match(sentencesOf(fixture, second).join(), /Drains and wipes 1 machine that.*worker-2/);
    fixture.losses.erasable.add(wiped.id);
    await confirm(fixture, second);
    await fixture.site.until("it is wiped", () => wiped.config === undefined);
    ok(kept.config);
  },
);

scenario("a machine that is out of service keeps the budget until it returns", async (fixture) => {
  const cordoned = () =>
    [...fixture.world.nodes.values()].filter(({ isCordoned }) => isCordoned).length;
  const flags = "--reason disk --power-off";
  await rejects(fixture.ctl(`machine out-of-service cp-1 ${flags}`), /only control plane/);
  await fixture.ctl(`machine out-of-service worker-1 ${flags}`);
  await fixture.wait(2);
  match(await fixture.ctl("machine list"), /out of service: disk/);
  match(await fixture.ctl("cluster list"), /^one +running +true\* +3 +2 /m);
  deepStrictEqual(JSON.parse(await fixture.ctl("cluster list -o json"))[0].problems, []);
  const { outcome } = await fixture.run(["machine", "drain", "worker-2", "--timeout", "1m"]);
  deepStrictEqual([outcome, cordoned()], ["failed", 1]);
  await fixture.ctl("machine uncordon worker-2");
  fixture.machine("worker-1").switchOn();
  match(await fixture.ctl("machine return-to-service worker-1"), /is in service/);
  strictEqual(cordoned(), 0);
});
