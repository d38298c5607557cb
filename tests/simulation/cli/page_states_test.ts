// SPDX-License-Identifier: AGPL-3.0-or-later

// What the web interface shows while the simulated cluster changes, and what its buttons do.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineInstallDiskConfig } from "../../../resources/machine/installation.ts";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";
import { verbProposal } from "../../../ui/app/cluster/verb_proposals.ts";
import { patchSwitch } from "../../../ui/app/configuration/patch_proposals.ts";
import { reasonOf, statusWordOf } from "../../../ui/core/fleet/row.ts";
import { planJoin } from "../../../ui/core/operations/write_plans.ts";
import { creation, update } from "../../../ui/core/preview/steps.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type Content, Disks } from "../world/disks.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { labelsOf } from "../world/world.ts";
import {
  confirm,
  previewButton,
  previewOf,
  readProgress,
  readRows,
  sentencesOf,
  untilCard,
} from "./page.ts";

const GOOD = 'machine: {sysctls: {a: "1"}}';
const BAD = "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}";

function scenario(name: string, run: (fixture: Fixture) => Promise<void>): void {
  Deno.test(name, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 1 });
    // An undo finds the last good content of a patch by the applied diffs.
    fixture.site.extraControllers = [...fixture.site.extraControllers, "config.MachineConfigDiffs"];
    await fixture.restartServer();
    await fixture.wait(0.5);
    await run(fixture);
  });
}

function previewEdit(fixture: Fixture, data: string) {
  const [stored] = fixture.site.list(ConfigPatch);
  ok(stored);
  return previewOf(fixture, {
    plan: () => ({ steps: [update(ConfigPatch, stored, { spec: { data } })] }),
  });
}

async function readRow(fixture: Fixture, name: string) {
  const row = (await readRows(fixture)).find((each) => each.name === name);
  ok(row);
  return row;
}

scenario(
  "after an undo, the failed content comes back only as a risk",
  async (fixture) => {
    await fixture.patch("tuning", GOOD);
    await fixture.wait(5);
    await confirm(fixture, await previewEdit(fixture, BAD));
    const stopped = await untilCard(fixture, /was rolled back/);
    const undo = await previewButton(fixture, stopped, "Undo");
    deepStrictEqual(undo.risks, []);
    await confirm(fixture, undo);
    for (let turn = 0; turn < 10; turn++) {
      await fixture.site.step();
      const { operations } = await readProgress(fixture);
      deepStrictEqual(
        operations.filter(({ actions }) => actions.some(({ label }) => label === "Undo")).map((
          { headline },
        ) => headline),
        [],
      );
    }
    const codesOf = async (data: string) =>
      unacknowledgedOf(await previewEdit(fixture, data)).map(({ code }) => code);
    deepStrictEqual(await codesOf(BAD), ["PatchFailedBefore"]);
    deepStrictEqual(await codesOf(GOOD.replace("1", "2")), []);
    await confirm(fixture, await previewEdit(fixture, BAD));
    await untilCard(fixture, /was rolled back/);
  },
);

scenario("an undo is labeled as one, and offers no undo", async (fixture) => {
  await fixture.patch("tuning", GOOD);
  await fixture.wait(5);
  await confirm(fixture, await previewEdit(fixture, GOOD.replace("1", "2")));
  const edit = await untilCard(fixture, /^Rolling out patch tuning: [12] of 3/);
  await confirm(fixture, await previewButton(fixture, edit, "Undo"));
  const { actions } = await untilCard(fixture, /^Rolling out the undo of patch tuning/);
  deepStrictEqual(actions.filter(({ label }) => label.startsWith("Undo")), []);
});

scenario("a disabled patch says which machines still have it", async (fixture) => {
  await fixture.patch("tuning", GOOD);
  await fixture.wait(5);
  await confirm(
    fixture,
    await previewOf(
      fixture,
      patchSwitch(fixture.site.list(ConfigPatch)[0]?.metadata.id ?? "", false),
    ),
  );
  await untilCard(fixture, /Rolling out/);
  match(
    (await readProgress(fixture)).patches[0]?.text ?? "",
    /^being removed, on [1-3] machines?$/,
  );
});

scenario(
  "a pause during a long drain is shown as a pause, with a button to resume",
  async (fixture) => {
    const { site, world } = fixture;
    const workers = ["worker-1", "worker-2"].map((name) =>
      world.nodes.get(fixture.machine(name).id)
    );
    fixture.blockDrain("worker-1", "worker-2");
    await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
    await site.until("a worker is cordoned", () => workers.some((node) => node?.isCordoned));
    await confirm(
      fixture,
      await previewButton(fixture, await untilCard(fixture, /Upgrading Talos/), "Pause"),
    );
    for (const minutes of [0, 0.5, 3]) {
      await fixture.wait(minutes);
      const { operations: [card], secondsLeft } = await readProgress(fixture);
      deepStrictEqual(
        [card?.phase, card?.actions[0]?.label, secondsLeft],
        ["paused", "Resume", 0],
        `${card?.headline} after ${minutes} minutes`,
      );
    }
    const card = await untilCard(fixture, /waits/);
    deepStrictEqual(card.machines.filter(({ phase }) => phase === "applying"), []);
    deepStrictEqual(workers.map((node) => node?.isCordoned), [false, false]);
    for (const node of workers) if (node) node.isProtected = false;
    await confirm(fixture, await previewButton(fixture, card, "Resume"));
    await site.until(
      "the workers are upgraded",
      () => site.workers.every(({ version }) => version === NEXT.talos),
    );
  },
);

scenario("of several disks, the chosen one is previewed and overwritten", async (fixture) => {
  const spare = fixture.machine("spare-1");
  spare.disks = new Disks(spare.id, ["Ceph", "nothing", "nothing"]);
  await fixture.wait(0.5);
  const [row, set] = [
    await readRow(fixture, "spare-1"),
    fixture.site.list(MachineSet).find(({ metadata }) => metadata.id === "one-workers"),
  ];
  ok(set);
  const join = () => previewOf(fixture, { plan: (api) => planJoin(api, [row], set) });
  match(sentencesOf(fixture, await join()).join(), /overwrites \/dev\/sdb \(200 GB.*\(spare-1\)/);
  const steps = [creation(MachineInstallDiskConfig, spare.id, { spec: { disk: "/dev/sdc" } })];
  await confirm(fixture, await previewOf(fixture, { plan: () => ({ steps }) }));
  const preview = await join();
  match(sentencesOf(fixture, preview).join(), /overwrites \/dev\/sdc \(300 GB.*\(spare-1\)/);
  doesNotMatch(sentencesOf(fixture, preview).join(), /sd[ab]/);
  await confirm(fixture, preview);
  await fixture.site.until("Talos is installed", () => spare.disks.isInstalled);
  const bySize = spare.disks.all.toSorted((a, b) => Number(a.size - b.size));
  deepStrictEqual(bySize.map(({ content }) => content), ["Ceph", "nothing", "Talos"]);
});

scenario(
  "a write without a plan cannot add a machine that cannot install the cluster's Talos",
  async (fixture) => {
    const spare = fixture.machine("spare-1");
    const add = async (version: string, contents: Content[]) => {
      Object.assign(spare, { version, disks: new Disks(spare.id, contents) });
      await fixture.wait(0.5);
      const metadata = { ...newMetadata(MachineSetNode, spare.id), labels: labelsOf(false) };
      await fixture.site.server?.api.write(
        "create",
        draftOf(MachineSetNode, metadata, { spec: {} }),
      );
    };
    await rejects(
      add("1.15.0", ["nothing"]),
      /runs Talos 1.15.0, which cannot install.*media with Talos 1.13/,
    );
    await add("1.12.4", ["Talos"]);
    strictEqual(fixture.site.list(MachineSetNode).length, 4);
  },
);

scenario("a machine that is out of service shows that it is off", async (fixture) => {
  await fixture.ctl("machine out-of-service worker-1 --reason fan");
  strictEqual(statusWordOf(await readRow(fixture, "worker-1")), "out of service");
  fixture.powerOff("worker-1");
  await fixture.wait(2);
  const row = await readRow(fixture, "worker-1");
  strictEqual(statusWordOf(row), "disconnected");
  match(reasonOf(row), /out of service: fan.*(?:not connected|powered off)/);
});

scenario("a confirmed undo takes back no upgrade that began after its preview", async (fixture) => {
  const previewUndo = () => previewOf(fixture, verbProposal("", [{ verb: "undo", target: "one" }]));
  const talos = () => fixture.site.list(Cluster)[0]?.spec.talosVersion;
  const before = talos();
  await fixture.patch("tuning", GOOD);
  await fixture.wait(15);
  const ofPatch = await previewUndo();
  match(sentencesOf(fixture, ofPatch).join(), /Undoes .*tuning/);
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  await fixture.wait(0.5);
  await rejects(confirm(fixture, ofPatch), /changed since it was reviewed/);
  strictEqual(talos(), NEXT.talos);
  const ofUpgrade = await previewUndo();
  await fixture.wait(0.5);
  await confirm(fixture, ofUpgrade);
  strictEqual(talos(), before);
});
