// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies that the operator of a drill carries out by hand. @module */

import type { ManualStep } from "../../../resources/reasons/remedy.ts";
import type { Machine } from "./machine.ts";
import type { Fixture } from "./fixture.ts";

/** Returns whether the step is possible. One that finds nothing to repair is not. */
type Step = (fixture: Fixture, machines: readonly Machine[]) => boolean;

const BOOT_DELAY_MS = 5_000;

function forEach<T>(items: readonly T[], act: (item: T) => unknown): boolean {
  items.forEach(act);
  return items.length > 0;
}

const STEPS: Readonly<Partial<Record<ManualStep, Step>>> = {
  powerOn: (_fixture, machines) =>
    forEach(
      machines.filter(({ isSwitchedOff, tunnelCutUntilMs }) =>
        isSwitchedOff || tunnelCutUntilMs > 0
      ),
      (machine) => {
        machine.tunnelCutUntilMs = machine.isolatedUntilMs = 0;
        machine.switchOn();
      },
    ),
  powerCycle: (_fixture, machines) =>
    forEach(machines, (machine) => machine.cutPower(BOOT_DELAY_MS)),
  powerOff: (_fixture, machines) => forEach(machines, (machine) => machine.copiedUntilMs = 0),
  addMachine(fixture) {
    fixture.addSpare();
    return true;
  },
  emptyDisk: (_fixture, machines) =>
    forEach(machines.flatMap(({ disks }) => disks.all), (disk) => disk.content = "nothing"),
  freeDiskSpace: ({ world }, machines) =>
    machines.filter(({ member }) => member && world.databases.freeBytes.delete(member)).length > 0,
  relaxPodDisruptionBudget: ({ world }) =>
    forEach(
      [...world.nodes.values()].filter(({ isProtected }) => isProtected),
      (node) => node.isProtected = false,
    ),
  fixHealthCheck({ world }) {
    if (!world.isJobFailing) return false;
    world.isJobFailing = false;
    return true;
  },
  fixHook({ hooks }) {
    if (hooks?.failing === undefined) return false;
    hooks.failing = undefined;
    return true;
  },
};

/** Takes a step for those of the machines that are not dead. Returns whether it was possible. */
export function takeManualStep(
  fixture: Fixture,
  step: ManualStep,
  ids: readonly string[],
): boolean {
  if (fixture.impossible.has(step)) return false;
  const machines = ids.map((id) => fixture.machine(id)).filter(({ isDead }) => !isDead);
  return (fixture.repairs.get(step) ?? STEPS[step])?.(fixture, machines) ?? false;
}
