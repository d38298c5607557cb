// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine that a patch has broken gets its earlier patches back, and the CLI reports that. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import {
  AutoRevertStatus,
  HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import type { Fixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { itemAt } from "./cell.ts";
import {
  addController,
  BAD_KUBELET,
  expectOutput,
  fullScenario,
  has,
  listReached,
  push,
  scenario,
  settle,
  untilExplained,
  untilRolledBack,
} from "./scenario.ts";

const maxPods = (count: number): string =>
  `machine: {kubelet: {extraArgs: {max-pods: "${count}"}}}`;
const [isOld, isNew, isBad] = [
  has('max-pods: "200"'),
  has('max-pods: "201"'),
  has("no-such-value"),
];

/** The workers run a good patch, which is then replaced. */
async function replaceGoodPatch(fixture: Fixture, yaml: string): Promise<void> {
  await addController(fixture, "config.MachineConfigDiffs");
  await fixture.patch("pods", maxPods(200), "--set workers --wait");
  await fixture.ctl("patch edit pods --cluster one --file FILE --no-wait", yaml);
}

function readPatch({ site }: Fixture): string {
  return itemAt(site.list(ConfigPatch), 0).spec.data;
}

fullScenario(
  "a late rollback spares the other worker, and a new one joins without the patch",
  async (fixture) => {
    const { site } = fixture;
    const [failing, other] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
    await replaceGoodPatch(fixture, maxPods(201));
    await settle(fixture, "both workers get the patch", () => site.workers.every(isNew));
    await fixture.ctl("cluster status one --timeout 1m");
    site.isUnhealthy = (machine) => machine === failing && isNew(machine);
    await untilRolledBack(fixture, /kubelet/);
    site.expect("only the failing worker is rolled back", isOld(failing) && isNew(other));
    const text = await untilExplained(
      fixture,
      /a change was rolled back: kubelet .*\(config patch "500-pods-one-workers"\)/,
    );
    match(text, /batuta ctl rollout resume one\/config/);

    await fixture.ctl("cluster scale one --add spare-1 --set workers --no-wait");
    const added = fixture.machine("spare-1");
    await site.until("the new worker is ready", () => added.isReady && isOld(added));
    deepStrictEqual(listReached(fixture, 'max-pods: "201"').includes(added), false);
    site.isUnhealthy = () => false;
    await fixture.ctl("rollout resume one/config --no-wait");
    await settle(fixture, "the retry reaches all workers", () => site.workers.every(isNew));
    deepStrictEqual(site.list(ConfigRollback), []);
  },
  { spares: 1 },
);

scenario(
  "a rolled back patch stays stored and held, and a pause or a lock holds its next rollback",
  async (fixture) => {
    const { site } = fixture;
    const skipReason = (): string => site.list(ConfigRollback)[0]?.spec.skipReason ?? "";
    await replaceGoodPatch(fixture, BAD_KUBELET);
    await untilRolledBack(fixture, /kubelet keeps exiting/);
    await fixture.restartServer();
    const text = await untilExplained(
      fixture,
      /^(?=.*the change is held).*a change was rolled back/s,
    );
    match(text, /kubelet keeps exiting.*\(config patch "500-pods-one-workers"\)/);
    match(text, /batuta ctl rollout resume one\/config/);
    await expectOutput(fixture, "cluster status one --timeout 2s", /rolled back/, {
      outcome: "failed",
    });
    strictEqual(readPatch(fixture), BAD_KUBELET);
    site.expect("both workers run the earlier patch", site.workers.every(isOld));
    strictEqual(listReached(fixture, "no-such-value").length, 1);

    await fixture.ctl("rollout resume one/config --no-wait");
    await site.until("the patch is tried again", () => site.workers.some(isBad));
    await site.user.pause();
    await site.until("the rollback waits for the pause", () => /paused/.test(skipReason()));
    const broken = itemAt(site.workers.filter(isBad), 0);
    await fixture.ctl(`rollout skip ${broken.hostname} --no-wait`);
    await site.user.resume();
    await site.keeps("the locked machine keeps the patch", () => isBad(broken), MINUTE_MS);
    match(skipReason(), /locked/);
    await fixture.ctl(`rollout resume ${broken.hostname} --no-wait`);
    await untilRolledBack(fixture, /kubelet keeps exiting/);
    deepStrictEqual(site.workers.filter(isBad), []);

    await fixture.ctl("cluster set one --auto-revert 0s --no-wait");
    await settle(fixture, "the patch is reverted", () => readPatch(fixture) === maxPods(200));
    deepStrictEqual(site.list(ConfigRollback), []);
    const { reverts } = itemAt(site.list(AutoRevertStatus), 0).spec;
    deepStrictEqual(reverts.map(({ state, reason }) => [state, reason]), [[1, ""]]);
    await expectOutput(fixture, "history", /server .*updated .*pods/);
  },
);

fullScenario(
  "explain names the failed patch alone, whose undo changes one machine",
  async (fixture) => {
    const { site } = fixture;
    const listTimes = (): number[] =>
      site.list(ControllerWait).filter(({ spec }) => spec.code === "HealthGateFailed")
        .map(({ spec }) => instantMs(spec.since));
    await addController(fixture, "config.MachineConfigDiffs");
    await fixture.patch(
      "unrelated",
      "machine: {nodeLabels: {unrelated: x}}",
      "--set workers --wait",
    );
    await fixture.patch("pods", BAD_KUBELET, "--set workers");
    await site.until("a worker gets the patch", () => site.workers.some(isBad));
    // A rollback would heal the machine.
    await site.user.pause();
    await site.until("the failure is reported", () => listTimes().length > 0);
    const before = listTimes();
    await fixture.restartServer();
    await fixture.wait(0.5);
    deepStrictEqual(listTimes(), before);
    const text = await untilExplained(
      fixture,
      /^Action required: kubelet keeps exiting after .*\(config patch "500-pods-one-workers"\)$/m,
    );
    match(text, /Remedy 1: +Undo .*"500-pods-one-workers"\.\n +batuta ctl rollout undo one\//);
    doesNotMatch(text, /MachineNotReady|Undo .*unrelated/);

    const change = itemAt(site.list(HealthGateFailure), 0).spec.patches[0]?.firstChange;
    const named = site.workers.map(isBad);
    const plan = await fixture.ctl(`rollout undo change/${change} --no-wait`);
    deepStrictEqual(site.workers.map(({ hostname }) => plan.includes(hostname)), named);
    await site.user.resume();
    await settle(fixture, "the machine loses the patch", () => !site.workers.some(isBad));
    deepStrictEqual(site.list(HealthGateFailure), []);
  },
);

fullScenario(
  "a patch from git is rolled back without drift, and the next commit ends that",
  async (fixture) => {
    const { site } = fixture;
    const template = (patch: string): string =>
      `{kind: Cluster, name: one, talos: {version: v1.13.0}, kubernetes: {version: v1.34.1}}
---
{kind: ControlPlane, machines: [${site.controlPlanes.map(({ id }) => id)}]}
---
kind: Workers
machines: [${site.workers.map(({ id }) => id)}]
patches: [{idOverride: 500-pods, inline: {${patch}}}]`;
    await push(fixture, template(BAD_KUBELET));
    await untilRolledBack(fixture, /kubelet keeps exiting/);
    await site.keeps("no sync applies it again", () => !site.workers.some(isBad), 3 * MINUTE_MS);
    const { code, errors, drift } = itemAt(site.list(GitSourceStatus), 0).spec;
    deepStrictEqual([code, errors, drift], ["", [], []]);
    match(readPatch(fixture), /no-such-value/);
    await push(fixture, template(maxPods(201)));
    await settle(fixture, "both workers get the fix", () => site.workers.every(isNew));
    deepStrictEqual(site.list(ConfigRollback), []);
    strictEqual(listReached(fixture, "no-such-value").length, 1);
  },
);

scenario(
  "the first rollback stops a staged patch, whose undo changes no machine",
  async (fixture) => {
    const { site } = fixture;
    const stage = "fleet patch pods --name pods --cluster one --file FILE --soak 0s --no-wait";
    const failed = { outcome: "failed", file: BAD_KUBELET } as const;
    await expectOutput(
      fixture,
      stage,
      /^\+ +log-flush-frequency[^]*^1 \(canary\) +one +patch pods \(3 machines\)$/m,
      { file: BAD_KUBELET },
    );
    await expectOutput(
      fixture,
      "fleet status pods --wait",
      /stopped by one: .* kubelet keeps exiting/,
      failed,
    );
    await untilRolledBack(fixture, /kubelet keeps exiting/);
    strictEqual(site.list(ConfigPatch).length, 1);
    await expectOutput(
      fixture,
      stage.replace("--name pods", ""),
      /"pods" has this change already/,
      failed,
    );
    const { length } = site.calls.all;
    await fixture.ctl("rollout undo fleet/pods --soak 0s --wait");
    deepStrictEqual([site.list(ConfigPatch), site.calls.all.length], [[], length]);
    deepStrictEqual(
      listReached(fixture, "no-such-value").map(({ isControlPlane }) => isControlPlane),
      [false],
    );
  },
);

scenario("a staged patch passes its canary, and waits for the approval", async (fixture) => {
  const { site, world } = fixture;
  await site.user.put(Cluster, "two", { spec: world.get(Cluster).spec });
  const options = "--cluster one --cluster two --canary one --approval after-canary --soak 0s";
  await fixture.ctl(`fleet patch pods --file FILE ${options} --no-wait`, maxPods(200));
  await expectOutput(fixture, "fleet status --wait", /needs you: wave 2 needs an approval/, {
    outcome: "failed",
  });
  site.expect("the canary has the patch", world.machines.every(isOld));
  strictEqual(site.list(ConfigPatch).length, 1);
});
