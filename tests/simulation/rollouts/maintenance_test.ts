// SPDX-License-Identifier: AGPL-3.0-or-later

/** Pauses, windows, repairs, replacements and wipes, through the CLI. @module */

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import type { Fixture } from "../world/fixture.ts";
import { setOf } from "../world/world.ts";
import {
  addController,
  expectOutput,
  has,
  publishImageSources,
  scenario,
  settle,
} from "./scenario.ts";

const FAILED = { outcome: "failed" } as const;

/** From now on, the workers come from a machine class. */
async function useClass(fixture: Fixture): Promise<void> {
  const { user } = fixture.site;
  await user.put(MachineClass, "pool", { spec: { matchLabels: ["pool"] } });
  await user.edit(MachineSet, setOf(false), {
    machineAllocation: { name: "pool", machineCount: 2 },
  });
  await fixture.wait(0.5);
}

scenario(
  "a patch goes to one machine first, and to the other when pause and window allow",
  async (fixture) => {
    const { site, world } = fixture;
    const [other, chosen] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
    const isGold = has("tier: gold");
    const untilHeld = (reason: RegExp): Promise<void> =>
      site.until(
        `the workers wait: ${reason}`,
        () => reason.test(world.get(MachineSetSlots, setOf(false)).spec.reason),
      );
    await publishImageSources(fixture);
    await addController(fixture, "config.MachineConfigDiffs");
    await expectOutput(
      fixture,
      `rollout pause --reason sale --except ${chosen.hostname.toUpperCase()},`,
      /Paused/,
    );
    const registry = "registries: {config: {r.test: {auth: {username: u, password: hunter2}}}}";
    await fixture.patch(
      "label",
      `machine: {nodeLabels: {tier: gold}, ${registry}}`,
      "--set workers",
    );
    await site.until("the exempt machine gets it", () => isGold(chosen));
    await untilHeld(/paused/);
    const diffs =
      await expectOutput(fixture, "machine diff worker-1", /^# pending\n.*\+ +tier: gold/s) +
      await expectOutput(
        fixture,
        "machine diff worker-2 --history",
        /^# confirmed .*gold.*nothing is pending/s,
      );
    doesNotMatch(diffs, /hunter2/);
    await expectOutput(fixture, "machine reboot worker-1", /paused.*--now/, FAILED);

    const add = "cluster window create --cron";
    await expectOutput(
      fixture,
      `${add} '0 25 * * *' --for 32d --time-zone Mars`,
      /cron.*duration.*timeZone/,
      FAILED,
    );
    await expectOutput(fixture, `${add} '0 0 1 6 *' --for 1h`, /next at/);
    await expectOutput(fixture, "rollout resume --no-wait", /Resumed/);
    await untilHeld(/window opens at/);
    await expectOutput(fixture, "rollout pause --for 1m", /Paused/);
    await expectOutput(fixture, "cluster window open", /one-time window/);
    await site.keeps("the pause lasts", () => !isGold(other), 30_000);
    await settle(fixture, "the other machine gets it", () => isGold(other));
    await expectOutput(fixture, "cluster set one --trial 6s", /updated/);
    await expectOutput(fixture, "cluster show", /try mode timeout +6s/);
  },
);

scenario(
  "a machine that is not ready is rebooted once, and replaced if that does not help",
  async (fixture) => {
    const { site } = fixture;
    const [cured, lost] = [fixture.machine("worker-1"), fixture.machine("worker-2")];
    const untilEvent = (what: string): Promise<void> =>
      site.until(
        `the repair reports "${what}"`,
        () => site.list(ClusterRepairStatus)[0]?.spec.events.at(-1)?.what === what,
      );
    await publishImageSources(fixture);
    await useClass(fixture);
    await expectOutput(fixture, "cluster set one --repair-after 1s --replace-after 5m", /updated/);
    await expectOutput(fixture, "cluster show", /reboot after 1s/);
    fixture.crashKubelet(cured.hostname);
    await untilEvent("recovered");
    await expectOutput(fixture, "cluster set one --repair-after 1s", /updated/);
    await expectOutput(fixture, "cluster show", /reboot +not ready for 1s: .*kubelet/);
    fixture.losses.erasable.add(lost.id);
    site.onStep.push(() => lost.components?.breakKubelet());
    await untilEvent("replaced");
    await settle(fixture, "the machine is wiped", () => lost.config === undefined);
    deepStrictEqual(site.workers.map(({ hostname }) => hostname), ["worker-1", "spare-1"]);
    deepStrictEqual([cured, lost].map((each) => site.calls.to(each, "reboot").length), [1, 1]);
    await expectOutput(fixture, "cluster set one --repair-after off", /updated/);
  },
  { spares: 1 },
);

scenario(
  "a replacement is canceled or finishes, and a wipe respects its guards",
  async (fixture) => {
    const { site, losses } = fixture;
    const listWorkers = (): string => site.workers.map(({ hostname }) => hostname).join();
    const [wiped, successor] = [fixture.machine("worker-2"), fixture.machine("spare-1")];
    await useClass(fixture);
    await expectOutput(fixture, "rollout skip worker-1", /Skipped/);
    await expectOutput(fixture, "machine wipe worker-1", /it is locked/, FAILED);
    await expectOutput(fixture, "rollout resume worker-1", /Resumed/);
    await expectOutput(fixture, "machine wipe cp-1", /only control plane/, FAILED);
    await expectOutput(fixture, "machine wipe worker-2", /add --yes/, {
      ...FAILED,
      answer: "no terminal",
    });

    await fixture.ctl("rollout pause");
    await fixture.ctl("machine replace worker-1 --no-wait");
    await site.until("the successor is ready", () => successor.isReady);
    await expectOutput(fixture, "machine replace worker-1 --cancel", /stays too/);
    losses.erasable.add(successor.id);
    await fixture.ctl("cluster scale one --remove spare-1 --no-wait");
    await fixture.ctl("rollout resume --no-wait");
    await settle(fixture, "the successor leaves", () => listWorkers() === "worker-1,worker-2");

    const { id: machine } = fixture.machine("worker-1");
    await fixture.ctl("rollout pause");
    let canceling: Promise<unknown> | undefined;
    site.onStep.push(() => {
      if (successor.config === undefined) return;
      canceling ??= site.server?.api.machines.cancelReplacement({ machine });
    });
    await expectOutput(fixture, "machine replace worker-1", /replacement was canceled/, FAILED);
    await canceling;
    await fixture.ctl("cluster scale one --remove spare-1 --no-wait");
    await fixture.ctl("rollout resume --no-wait");
    await settle(fixture, "the successor leaves", () => listWorkers() === "worker-1,worker-2");

    losses.erasable.add(machine);
    await expectOutput(fixture, "machine replace worker-1", /has left cluster "one"/);
    await settle(fixture, "the machine is replaced", () => listWorkers() === "worker-2,spare-1");
    losses.erasable.add(wiped.id);
    await expectOutput(fixture, "machine wipe worker-2", /has left/);
    strictEqual(wiped.config, undefined);
  },
  { spares: 1 },
);
