// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Crosses every operation with every event. `--filter="Talos upgrade:"` selects a row, and
 * `--filter=": a pause"` a column.
 *
 * @module
 */

import { daemonSetNeedsEvictedPod } from "./application_events.ts";
import * as failures from "./failures.ts";
import * as holds from "./holds.ts";
import * as interruptions from "./interruptions.ts";
import type { Machine } from "../world/machine.ts";
import type { Call } from "../world/calls.ts";
import { type Cell, GATE_MS, itemAt, NEXT_MS, startCell, STARTING_MS, STOPPED_MS } from "./cell.ts";
import { CONTROL_PLANES_FIRST, type OperationName, OPERATIONS } from "./operations.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const EVENTS: Readonly<Record<string, (cell: Cell) => Promise<void>>> = {
  "a machine fails at once": failures.failsAtOnce,
  "a machine fails late": failures.failsLate,
  "a machine fails now and then": failures.failsNowAndThen,
  "a machine fails in another set": failures.failsInAnotherSet,
  "a machine never returns": failures.neverReturns,
  "a pause": holds.isPaused,
  "an exception to a pause": holds.hasException,
  "a lock": holds.isLocked,
  "a closing window": holds.windowCloses,
  "out of service": holds.isOutOfService,
  "an undo": interruptions.isUndone,
  "a second change": interruptions.meetsSecondChange,
  "a joining machine": interruptions.machineJoins,
  "a server crash": interruptions.serverCrashes,
  "a long outage of the server": interruptions.serverIsDownForLong,
};

/** These begin at a worker. If the control planes are done by then, one of them is enough, and faster. */
const WORKER_EVENTS = [
  failures.failsAtOnce,
  failures.failsLate,
  failures.failsNowAndThen,
  failures.neverReturns,
  holds.isOutOfService,
];

const REBOOTING = ["patch that reboots", "Talos upgrade", "requested reboot"] as const;

const ROWS = Object.keys(OPERATIONS) as OperationName[];

for (const [row, operation] of ROWS.entries()) {
  for (const [column, [event, expectation]] of Object.entries(EVENTS).entries()) {
    // The required run has a diagonal, and all but the failures in the row that takes every step.
    const isRequired = column === row ||
      operation === "patch that reboots" && !event.startsWith("a machine ");
    const test = isRequired ? Deno.test : fullTest;
    test(`${operation}: ${event}`, async () => {
      const isOneEnough = CONTROL_PLANES_FIRST.includes(operation) &&
        WORKER_EVENTS.includes(expectation);
      await using cell = await startCell(operation, { controlPlanes: isOneEnough ? 1 : 3 });
      await expectation(cell);
    });
  }
  const test = operation === "patch that reboots" ? Deno.test : fullTest;
  test(`${operation}: a DaemonSet needs an evicted pod`, async () => {
    await using cell = await startCell(operation, { controlPlanes: 1, workers: 1 });
    await daemonSetNeedsEvictedPod(cell);
  });
}

Deno.test("Kubernetes upgrade: maxParallelism 2 changes two workers at once", async () => {
  await using cell = await startCell("Kubernetes upgrade", { controlPlanes: 1 }, 2);
  const { site } = cell;
  await cell.start();
  await cell.finishes();
  const times = site.workers.map((each) => itemAt(site.calls.to(each, "configure"), 0).atMs);
  // No worker passes its gate sooner.
  const stabilizationMs = 10_000;
  const sizes = times.map((fromMs) =>
    times.filter((ms) => ms >= fromMs && ms < fromMs + stabilizationMs).length
  );
  site.expect("two workers change at once", Math.max(...sizes) === 2);
});

for (const operation of repetitions(REBOOTING)) {
  Deno.test(
    `${operation}: workers that all fail now and then stop it without any hold`,
    async () => {
      await using cell = await startCell(operation, { workers: 8 });
      const { site, site: { world } } = cell;
      const sinceMs = new Map<Machine, number>();
      site.isUnhealthy = (machine) => {
        if (machine.isControlPlane || !cell.runs(machine)) return false;
        return failures.isInBadPhase(world.nowMs - sinceMs.getOrInsert(machine, world.nowMs));
      };
      await cell.start();
      const first = await cell.reaches(1, site.workers);
      await site.until(`${first.id} boots`, () => cell.runs(first));
      await site.pass(2 * failures.FLAPPING.periodMs + STARTING_MS);
      await cell.spares(cell.untouched, STOPPED_MS);
    },
  );
}

Deno.test("plain patch: another patch rolls out while it is held", async () => {
  await using cell = await startCell("plain patch");
  const { site } = cell;
  await failures.failsAtOnce(cell);
  await site.user.patch("other", interruptions.OTHER_PATCH);
  await site.until(
    "every machine gets the other patch",
    () => cell.machines.every((each) => interruptions.hasOtherPatch(site, each)),
    NEXT_MS,
  );
  site.expect(
    "the held patch is not tried again",
    site.calls.all.filter((call) => cell.isChange(call)).length === 1,
  );
});

for (const [when, count] of repetitions([["at once", 1], ["late", 2]] as const)) {
  Deno.test(`CA rotation: the pod restarts stop if a machine fails ${when}`, async () => {
    await using cell = await startCell("CA rotation", { controlPlanes: 1 });
    const { site } = cell;
    const listRestarts = (): Call[] =>
      site.calls.all.filter(({ action }) => action === "restart pod");
    await cell.start();
    await site.until("pods are restarted", () => listRestarts().length === count);
    const { machine: victim } = itemAt(listRestarts(), 0);
    site.isUnhealthy = (machine) => machine === victim;
    await cell.spares(cell.machines, GATE_MS);
    site.isUnhealthy = () => false;
    await cell.finishes();
  });
}

Deno.test("patch that reboots: a failure stops a machine that waits for the budget", async () => {
  await using cell = await startCell("patch that reboots");
  await cell.site.user.setBudget(1);
  await failures.failsLate(cell);
});

for (const operation of repetitions(REBOOTING)) {
  Deno.test(`${operation}: a restart of the server withdraws no timeout`, async () => {
    await using cell = await startCell(operation, { controlPlanes: 1 });
    const { site } = cell;
    const listFailures = (): string[] =>
      site.server?.waits.flatMap(({ severity, code }) =>
        severity === "actionRequired" ? code : []
      ) ?? [];
    await cell.start();
    const victim = await cell.reaches(1, site.workers);
    site.isUnhealthy = (machine) => machine === victim && cell.runs(machine);
    await site.pass(2 * NEXT_MS);
    const before = listFailures();
    site.expect("the machine has timed out", before.length > 0);
    await site.stopServer();
    await site.pass(STARTING_MS);
    for (const code of before) site.expect(`${code} stays`, listFailures().includes(code));
  });
}
