// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the table in which something else happens during a rollout. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import type { Machine } from "../world/machine.ts";
import type { Call } from "../world/calls.ts";
import { type Cell, GATE_MS, NEXT_MS, STOPPED_MS } from "./cell.ts";
import { plugIn } from "../world/cluster.ts";
import type { RolloutSite } from "../world/site.ts";

/** A patch that has nothing to do with any operation of the table. */
export const OTHER_PATCH = 'machine: {sysctls: {other: "1"}}';

/** Whether the machine's last configuration has that patch. */
export function hasOtherPatch({ calls }: RolloutSite, machine: Machine): boolean {
  return calls.to(machine, "configure").at(-1)?.config?.text.includes('other: "1"') === true;
}

/** The changed machines return to their earlier state, and the others are never changed or rebooted. */
export async function isUndone(cell: Cell): Promise<void> {
  const { site, name, operation } = cell;
  await cell.start();
  await cell.reaches(2);
  const { untouched } = cell;
  await operation.undo(site);
  // Deleting the request cancels a rotation only until it starts.
  if (name === "CA rotation") return await cell.finishes();
  const isReversible = name !== "requested reboot";
  if (isReversible) {
    await site.until(
      "no machine has the change",
      () => !cell.machines.some((each) => cell.has(each)),
      NEXT_MS,
    );
  }
  await site.pass(2 * GATE_MS);
  for (const machine of cell.machines) {
    const { id } = machine;
    const most = operation.reboots * (isReversible ? 2 : 1);
    site.expect(`${id} is uncordoned`, !cell.isCordoned(machine));
    site.expect(
      `${id} gets at most ${most} reboots`,
      site.calls.to(machine, "reboot").length <= most,
    );
  }
  for (const machine of untouched) {
    site.expect(
      `${machine.id} is not changed`,
      site.calls.to(machine, "configure", "install", "reboot").length === 0,
    );
  }
}

/** A patch is written during the rollout. Both reach every machine, and neither repeats the other. */
export async function meetsSecondChange(cell: Cell): Promise<void> {
  const { site } = cell;
  await cell.start();
  await cell.reaches(2);
  await site.user.patch("other", OTHER_PATCH);
  await site.until(
    "every machine gets the second patch",
    () => cell.machines.every((each) => hasOtherPatch(site, each)),
  );
  await cell.finishes(1);
}

/** Adding a machine is never held. It ends up like the others, and gets a patch in its first configuration. */
export async function machineJoins(cell: Cell): Promise<void> {
  const { site, name } = cell;
  await cell.start();
  await cell.reaches(2);
  const joiner = plugIn(site.world);
  await site.user.add(joiner, false);
  const listConfigurations = (): Call[] => site.calls.to(joiner, "configure");
  await site.until(`${joiner.id} is configured`, () => listConfigurations().length > 0, GATE_MS);
  if (name.includes("patch")) site.expect(`${joiner.id} joins with the patch`, cell.has(joiner));
  await cell.finishes();
  if (name === "requested reboot") site.expect(`${joiner.id} is not rebooted`, !cell.has(joiner));
  else await site.until(`${joiner.id} gets the change`, () => cell.isComplete(joiner), STOPPED_MS);
}

/**
 * The server dies before the replies of the first control plane, the first worker and the first pod
 * restart, and once more during a health gate. No machine is changed or rebooted twice.
 */
export async function serverCrashes(cell: Cell): Promise<void> {
  const { site } = cell;
  const interrupted = new Set<string>();
  site.downtimeMs = 10_000;
  site.calls.listeners.push((call) => {
    const kind = `${call.action} ${call.machine.isControlPlane}`;
    const isDecisive = cell.isChange(call) || call.action === "restart pod";
    if (!isDecisive || interrupted.has(kind)) return;
    interrupted.add(kind);
    site.server?.crashAfter(0);
  });
  await cell.start();
  const worker = await cell.reaches(3, site.workers);
  await site.until(`${worker.id} runs the change`, () => cell.runs(worker));
  site.server?.crashAfter(0);
  await cell.finishes();
}

/** The server is down for longer than every timeout while a healthy machine is in its health gate. */
export async function serverIsDownForLong(cell: Cell): Promise<void> {
  const { site } = cell;
  site.downtimeMs = 2 * NEXT_MS;
  await cell.start();
  const { id } = await cell.reaches(1);
  const isInGate = (): boolean =>
    peekResource(site.world.state, MachineObservation, id)?.spec.verdicts[0] !== undefined;
  if (cell.operation.reboots > 0) await site.until(`${id} is in its health gate`, isInGate);
  site.server?.crashAfter(0);
  await site.until("the server crashes", () => site.server === undefined);
  await site.pass(site.downtimeMs);
  site.onStep.push(() => {
    const blame = site.server?.waits.find(({ severity }) => severity === "actionRequired");
    site.expect(`the server does not report ${blame?.code}`, blame === undefined);
  });
  await cell.finishes();
}
