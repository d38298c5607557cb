// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// A machine is down only between the two Jobs of each hook, and the second always follows the first.

import { deepStrictEqual, ok } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterHookStatus } from "../../../resources/maintenance/disruption.ts";
import type { Machine } from "../world/machine.ts";
import { CLUSTER } from "../world/world.ts";
import { type ClusterOptions, startCluster } from "../world/cluster.ts";
import { HookJobs, HOOKS } from "../world/hook_jobs.ts";
import { OPERATIONS } from "./operations.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";

interface Fixture {
  readonly site: RolloutSite;
  readonly jobs: HookJobs;
  readonly first: Machine;
  readonly second: Machine;
  /** The machines that may go down without the hooks. */
  readonly exempt: Set<Machine>;
}

const SOON_MS = 10 * MINUTE_MS;
const HELD_MS = 3 * MINUTE_MS;
const REBOOTING = [
  "patch that reboots",
  "Talos upgrade",
  "extensions",
  "requested reboot",
] as const;

function set({ user }: RolloutSite, name: keyof typeof SETTINGS, value?: string): Promise<void> {
  return user.edit(Cluster, CLUSTER, {}, { [SETTINGS[name].key]: value });
}

function countReboots({ calls }: RolloutSite): number {
  return calls.all.filter(({ action }) => action === "reboot").length;
}

function untilFailed(site: RolloutSite): Promise<void> {
  return site.until("the failure is shown", () => site.waitCodes.includes("HookFailed"), SOON_MS);
}

function untilRebooted(site: RolloutSite, machine: Machine): Promise<void> {
  return site.until(
    `${machine.id} reboots`,
    () => site.calls.to(machine, "reboot").length > 0,
    SOON_MS,
  );
}

/** Runs a test in a cluster with both hooks. In the end, their effects must be undone. */
function testHooks(
  name: string,
  run: (fixture: Fixture) => Promise<void>,
  options?: ClusterOptions,
): void {
  Deno.test(name, async () => {
    await using site = await startCluster({ workers: 2, ...options });
    const { world, workers: [first, second] } = site;
    ok(first && second);
    await site.stopServer();
    const jobs = new HookJobs(site);
    const exempt = new Set<Machine>();
    const requireHooks = (machine: Machine): void => {
      if (exempt.has(machine) || jobs.hasNoout && jobs.silenced.has(machine.nodeName)) return;
      world.violate("intent", `${machine.id} is down without its hooks`);
    };
    site.calls.listeners.push(({ action, machine }) => {
      if (["reboot", "shut down", "wipe"].includes(action)) requireHooks(machine);
    });
    site.onStep.push(() =>
      world.machines.filter(({ stage, config }) => config && stage === "off").forEach(requireHooks)
    );
    await set(site, "hooks", HOOKS);
    await site.pass(3 * site.stepMs);
    await run({ site, jobs, first, second, exempt });
    const isOver = () => jobs.isClean && site.list(ClusterHookStatus).length === 0;
    await site.until("the hooks are undone", isOver, SOON_MS);
  });
}

for (const name of REBOOTING) {
  testHooks(`${name}: each machine is down only between the Jobs`, async ({ site, jobs }) => {
    await OPERATIONS[name].start(site);
    await site.until("all machines reboot", () => countReboots(site) === 5);
    deepStrictEqual(jobs.created.filter((command) => command === "silence").length, 5);
  });

  testHooks(`${name}: an undo during the first Job runs the second`, async ({ site, jobs }) => {
    jobs.durationMs = MINUTE_MS;
    await OPERATIONS[name].start(site);
    await site.until("a Job starts", () => jobs.created.length > 0);
    await OPERATIONS[name].undo(site);
    await site.until("the first Job ends", () => jobs.hasNoout);
    await site.keeps("no machine reboots", () => countReboots(site) === 0, HELD_MS);
  });
}

testHooks("a patch without a reboot runs no hook", async ({ site, jobs }) => {
  await OPERATIONS["plain patch"].start(site);
  await site.until(
    "all machines have the patch",
    () => site.world.machines.every(({ config }) => config?.settings.sysctl === 1),
  );
  deepStrictEqual(jobs.created, []);
});

testHooks("a cluster without hooks stores nothing for them", async ({ site, first, exempt }) => {
  await set(site, "hooks");
  exempt.add(first);
  const readVersion = () => site.world.get(Cluster, CLUSTER).metadata.version;
  const version = readVersion();
  await site.user.reboot(first);
  await site.keeps("no status exists", () => site.list(ClusterHookStatus).length === 0, HELD_MS);
  deepStrictEqual([countReboots(site), readVersion()], [1, version]);
});

testHooks(
  "a single reboot waits for the hooks without a budget and a drain",
  async ({ site, first }) => {
    await set(site, "maxUnavailable", "unlimited");
    await set(site, "drain", "none");
    await site.user.client.send(({ machines }) => machines.reboot({ machine: first.id }));
    await untilRebooted(site, first);
  },
);

testHooks("the second Job of a canceled reboot waits for the machine", async ({ site, first }) => {
  await site.user.reboot(first);
  await site.until("the machine is off", () => first.stage === "off");
  first.cutPower(HELD_MS);
  await site.pass(MINUTE_MS);
  await site.user.cancelReboot(first);
});

testHooks("the second Job follows a removal", async ({ site, jobs, first }) => {
  await site.user.delete(MachineSetNode, first.id);
  await site.until("the machine is wiped", () => first.config === undefined, SOON_MS);
  ok(jobs.created.includes("set"));
});

testHooks("a crash at each Job loses none of them", async ({ site, jobs, first }) => {
  site.downtimeMs = 20_000;
  const interrupted = new Set<string>();
  jobs.onCreate = (command) => {
    if (!interrupted.has(command)) site.server?.crashAfter(0);
    interrupted.add(command);
  };
  await site.user.reboot(first);
  await untilRebooted(site, first);
  await site.until("the hooks are undone", () => jobs.isClean, SOON_MS);
  deepStrictEqual([interrupted.size, countReboots(site)], [4, 1]);
});

testHooks("a crash before a result is stored repeats no Job", async ({ site, jobs, first }) => {
  site.downtimeMs = 20_000;
  const interrupted = new Set<string>();
  jobs.onSuccessRead = (command) => {
    if (!interrupted.has(command)) site.server?.crashAfter(0);
    interrupted.add(command);
  };
  await site.user.reboot(first);
  await untilRebooted(site, first);
  await site.until("the hooks end", () => site.list(ClusterHookStatus).length === 0, SOON_MS);
  deepStrictEqual(jobs.created.toSorted(), ["expire", "set", "silence", "unset"]);
  deepStrictEqual(interrupted.size, 4);
});

testHooks(
  "a hook that is deleted during a crash still runs its second Job",
  async ({ site, jobs, first, exempt }) => {
    site.downtimeMs = MINUTE_MS;
    jobs.onCreate = () => site.server?.crashAfter(0);
    await site.user.reboot(first);
    await site.until("the flag is set", () => jobs.hasNoout);
    jobs.onCreate = () => {};
    exempt.add(first);
    await set(site, "hooks");
  },
);

testHooks(
  "deleting a hook does not undo it while a machine is down",
  async ({ site, jobs, first }) => {
    await site.user.takeOutOfService(first);
    await site.until("the machine is off", () => first.stage === "off");
    await set(site, "hooks");
    await site.keeps("the flag stays", () => jobs.hasNoout, HELD_MS);
    await site.user.returnToService(first);
  },
);

testHooks(
  "a pause before the cordon undoes the hooks, and resuming repeats them",
  async ({ site, jobs, first }) => {
    await site.user.takeOutOfService(first);
    await site.until("a Job starts", () => jobs.created.length > 0);
    await site.user.pause();
    await site.until("the hooks are undone", () => jobs.isClean, SOON_MS);
    await site.keeps("no Job starts", () => jobs.created.length === 4, HELD_MS);
    await site.user.resume();
    await site.until("the machine is off", () => first.stage === "off", SOON_MS);
    await site.user.returnToService(first);
  },
);

testHooks("a pause does not hold the second Job", async ({ site, first }) => {
  await site.user.reboot(first);
  await untilRebooted(site, first);
  await site.user.pause();
});

testHooks(
  "of two machines that are down, only the last one lifts the flag",
  async ({ site, jobs, first, second }) => {
    await site.user.setBudget(2);
    await site.user.takeOutOfService(first);
    await site.until("the machine is off", () => first.stage === "off");
    await site.user.reboot(second);
    await untilRebooted(site, second);
    await site.until("its silence ends", () => !jobs.silenced.has(second.nodeName), SOON_MS);
    await site.pass(MINUTE_MS);
    deepStrictEqual(jobs.created.toSorted(), ["expire", "set", "silence", "silence"]);
    await site.user.returnToService(first);
  },
);

testHooks("a failed first Job holds the rollout until it succeeds", async ({ site, jobs }) => {
  jobs.failing = "set";
  await OPERATIONS["Talos upgrade"].start(site);
  await untilFailed(site);
  await site.keeps(
    "no node is cordoned",
    () => !site.calls.all.some(({ action }) => action === "cordon"),
    2 * SOON_MS,
  );
  jobs.failing = undefined;
  await site.until("all machines reboot", () => countReboots(site) === 5);
});

testHooks(
  "a hook that recovers after the maintenance window takes no machine down",
  async ({ site, jobs }) => {
    jobs.failing = "set";
    await site.user.openWindow(HELD_MS);
    await OPERATIONS["Talos upgrade"].start(site);
    await untilFailed(site);
    await site.pass(HELD_MS);
    jobs.failing = undefined;
    await site.keeps("no machine reboots", () => countReboots(site) === 0, HELD_MS);
  },
);

testHooks(
  "a skipped hook holds nothing, and still runs the second Job that it owes",
  async ({ site, jobs, first, exempt }) => {
    jobs.failing = "set";
    await site.user.reboot(first);
    await untilFailed(site);
    exempt.add(first);
    await set(site, "skippedHooks", "noout");
    await untilRebooted(site, first);
    await site.until("the second Job runs", () => jobs.created.includes("unset"), SOON_MS);
  },
);

testHooks(
  "a failed second Job holds the next machine until it is skipped",
  async ({ site, jobs, first, second, exempt }) => {
    jobs.failing = "expire";
    await site.user.reboot(first);
    await site.user.reboot(second);
    await untilFailed(site);
    await site.keeps("one machine has rebooted", () => countReboots(site) === 1, HELD_MS);
    exempt.add(first).add(second);
    jobs.silenced.clear();
    await set(site, "skippedHooks", "silence");
    await site.until("the other reboots", () => countReboots(site) === 2, SOON_MS);
  },
);

for (const repair of ["a requested reboot", "auto-repair", "a removal"] as const) {
  testHooks(
    `a failed hook does not keep ${repair} from a broken machine`,
    async ({ site, jobs, first, second, exempt }) => {
      jobs.failing = "set";
      await site.user.reboot(first);
      await untilFailed(site);
      exempt.add(second);
      const { boots } = second;
      site.isUnhealthy = (machine) => machine === second && machine.boots === boots;
      await site.pass(2 * MINUTE_MS);
      if (repair === "a requested reboot") await site.user.reboot(second);
      else if (repair === "a removal") await site.user.delete(MachineSetNode, second.id);
      else await site.user.edit(ClusterMaintenance, CLUSTER, { repair: { after: "90s" } });
      await site.until("the broken machine restarts", () => second.boots > boots, SOON_MS);
      jobs.failing = undefined;
      await untilRebooted(site, first);
    },
  );
}
