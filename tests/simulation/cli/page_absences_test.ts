// SPDX-License-Identifier: AGPL-3.0-or-later

// What the web interface says about machines that are off or leaving.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { explainCluster } from "../../../server/view/explain/cluster.ts";
import { undoProposal } from "../../../ui/app/changes/undo_proposal.ts";
import { listClusterProblems, withProblem } from "../../../ui/app/cluster/health.ts";
import { shownPhaseOf } from "../../../ui/app/progress/phases.ts";
import { statusWordOf } from "../../../ui/core/fleet/row.ts";
import { fullTest } from "../../support/full_tier.ts";
import { startFixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";
import {
  confirm,
  onPage,
  previewButton,
  previewOf,
  readProblems,
  readProgress,
  readRows,
  untilCard,
} from "./page.ts";

const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };

fullTest(
  "a deletion is blocked by a machine that is off, on its card and in the lists",
  async () => {
    await using fixture = await startFixture(SMALL);
    await fixture.ctl("cluster set one --deletion-protection off");
    fixture.powerOff("worker-1");
    await fixture.wait(2);
    for (const { id } of fixture.world.machines) fixture.losses.erasable.add(id);
    fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
    await fixture.ctl("cluster delete one --no-wait");
    await fixture.wait(4);
    const card = await untilCard(fixture, /^Deleting the cluster is blocked: .* is not connected/);
    const machine = card.machines.find(({ name }) => name === "worker-1");
    ok(machine);
    strictEqual(shownPhaseOf(card, machine), "blocked");
    match(machine.text, /must be reset and is not connected/);
    const row = (await readRows(fixture)).find(({ name }) => name === "worker-1");
    strictEqual(row && statusWordOf(row), "disconnected");
    strictEqual(row?.isRemovalCancelable, false);
    const { action, loses } = card.obstacle?.remedies[0] ?? {};
    deepStrictEqual([action, loses], ["powerOn", "/var on worker-1, which the removal then wipes"]);
    const problems = listClusterProblems(await readProblems(fixture), CLUSTER);
    const { tone, word } = withProblem({ tone: "changing", word: "removing", text: "" }, problems);
    deepStrictEqual([tone, word], ["attention", "removal blocked"]);
    deepStrictEqual(card.actions.map(({ label }) => label), ["Release worker-1"]);
    await confirm(fixture, await previewButton(fixture, card, "Release worker-1"));
    await fixture.site.until("the cluster is gone", () => fixture.site.list(Cluster).length === 0);
  },
);

fullTest(
  "the removal of a machine that is off is blocked at once, and its return has a loss",
  async () => {
    await using fixture = await startFixture(SMALL);
    const { site, world } = fixture;
    const look = async () => {
      const problems = await explainCluster(world.state, CLUSTER, world.nowMs);
      const powerOn = problems.flatMap(({ remedies }) => remedies)
        .filter(({ action }) => action === "powerOn");
      return {
        isBlocked: problems.some(({ code }) => code === "RemovalBlocked"),
        loses: [...new Set(powerOn.map(({ loses }) => loses))],
        kept: (await readRows(fixture)).flatMap((row) => row.isRemovalCancelable ? row.name : []),
      };
    };
    fixture.powerOff("worker-1");
    await fixture.wait(2);
    deepStrictEqual(await look(), { isBlocked: false, loses: ["nothing"], kept: [] });

    await fixture.remove("worker-1");
    for (let turn = 0; turn < 100 && !(await look()).isBlocked; turn++) await site.step();
    const loses = ["/var on worker-1, which the removal then wipes, unless you cancel that first"];
    deepStrictEqual(await look(), { isBlocked: true, loses, kept: ["worker-1"] });
    const { operations: [card] } = await readProgress(fixture);
    strictEqual(card?.phase, "blocked");
    deepStrictEqual(card.actions.map(({ label }) => label), ["Release worker-1", "Keep worker-1"]);
    deepStrictEqual((await readProblems(fixture)).map(({ isFault }) => isFault), [true]);
  },
);

Deno.test("a waiting wipe is canceled on its card, and by the undo of its change", async () => {
  await using fixture = await startFixture(SMALL);
  const { id } = fixture.machine("worker-1");
  const phaseOfNode = () =>
    fixture.site.list(MachineSetNode).find(({ metadata }) => metadata.id === id)?.metadata.phase;
  await fixture.ctl("rollout pause one");
  await fixture.remove("worker-1");
  const card = await untilCard(fixture, /^Removing machines waits: the cluster is paused/);
  deepStrictEqual(card.machines.map((machine) => shownPhaseOf(card, machine)), ["queued"]);
  await confirm(fixture, await previewButton(fixture, card, "Keep worker-1"));
  strictEqual(phaseOfNode(), "running");

  await fixture.remove("worker-1");
  await fixture.wait(0.5);
  const change = await onPage(fixture, async (api) => {
    const history = api.client(HistoryService);
    const { changes } = await history.listChanges({ type: MachineSetNode.type, id });
    return await history.readChange({ number: changes[0]?.number ?? 0n });
  });
  match(
    await fixture.refused(`rollout undo change/${change.number}`),
    /wipe .* --cancel" keeps it/,
  );
  await confirm(fixture, await previewOf(fixture, undoProposal(change, "worker-1")));
  await fixture.ctl("rollout resume one");
  await fixture.wait(2);
  deepStrictEqual([phaseOfNode(), (await readProgress(fixture)).operations], ["running", []]);
});

fullTest(
  "a recovery without two control planes is in progress, and their return has a loss",
  async () => {
    await using fixture = await startFixture({ workers: 0, spares: 0 });
    const { site, world, losses } = fixture;
    losses.acceptsDataLoss = losses.acceptsOutage = true;
    for (const { id } of site.controlPlanes) losses.erasable.add(id);
    fixture.powerOff("cp-2", "cp-3");
    await fixture.wait(6);
    fixture.commandTimeoutMinutes = 0.2;
    await fixture.attempt("cluster recover one --without cp-2,cp-3");
    let looks = 0;
    for (; isRestoring(site.list(EtcdRecoveryStatus)[0]?.spec.phase); looks++) {
      const { operations: [card], otherFaults } = await readProgress(fixture);
      if (card?.kind !== "restore") break;
      deepStrictEqual([card.phase, otherFaults], ["progressing", []], card.headline);
      const remedies = (await explainCluster(world.state, CLUSTER, world.nowMs))
        .flatMap(({ remedies }) => remedies).filter(({ action }) => action === "powerOn");
      for (const { description, loses } of remedies) {
        if (/cp-[23]/.test(description)) doesNotMatch(loses, /nothing/);
      }
      await site.step();
    }
    ok(looks > 0);
  },
);

Deno.test("a machine's timeline has a reboot that no stored request has caused", async () => {
  await using fixture = await startFixture(SMALL);
  const machine = fixture.machine("worker-1").id;
  fixture.losses.judgesDrains = false;
  await fixture.ctl("machine reboot worker-1 --force --no-wait");
  const { events } = await onPage(
    fixture,
    (api) => api.client(HistoryService).listEvents({ machine }),
  );
  match(events.map(({ text }) => text).join("\n"), /^A user rebooted worker-1$/m);
});
