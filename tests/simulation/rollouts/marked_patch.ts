// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows one patch through a small cluster, for the tests of what is blamed on it. @module */

import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import type { Fixture, FixtureOptions } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";

export const SMALL: FixtureOptions = { controlPlanes: 1, workers: 2, spares: 0 };

/** Each patch is recognized by this text in a configuration. */
export const MARK = "4711";
export const SYSCTL = `machine: {sysctls: {fs.aio-max-nr: "${MARK}"}}`;
export const REBOOTING = `machine: {udev: {rules: ["${MARK}"]}}`;

export function hasPatch({ config }: Machine): boolean {
  return config?.text.includes(MARK) === true;
}

export function isRolledBack({ site }: Fixture): boolean {
  return site.list(ConfigRollback).some(({ spec }) => spec.restored !== undefined);
}

export async function patchCanary(fixture: Fixture, patch: string): Promise<Machine> {
  const { site } = fixture;
  await fixture.patch("tuning", patch, "--set workers");
  await site.until("a worker gets the patch", () => site.workers.some(hasPatch));
  return fixture.machine(site.workers.find(hasPatch)?.id ?? "");
}

export function expectNoRollback(fixture: Fixture, minutes: number): Promise<void> {
  return fixture.site.keeps(
    "nothing is rolled back",
    () => !isRolledBack(fixture),
    minutes * MINUTE_MS,
  );
}

export function expectRollback(fixture: Fixture): Promise<void> {
  return fixture.site.until("the patch is rolled back", () => isRolledBack(fixture), 5 * MINUTE_MS);
}

export async function expectFinished(fixture: Fixture): Promise<void> {
  const { site } = fixture;
  await site.until("all workers get the patch", () => site.workers.every(hasPatch), 15 * MINUTE_MS);
  await expectNoRollback(fixture, 1);
}
