// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which parts of a configuration change a rollout cannot test or roll back. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type { SettingChange } from "./settings.ts";
import type { Timing } from "./effect.ts";

const MAX_NAMES = 3;

/** Each timing in a sentence. */
export const WHEN: Readonly<Record<Timing, string>> = {
  immediately: "at once",
  nextUse: "only for new pods",
  serviceRestart: "when Talos restarts the service",
  nextGuestStart: "only when the virtual machine is stopped and started",
  nextBoot: "only at the next boot",
  nextInstallation: "only at the next installation or upgrade",
  nextWipe: "only when the volume is created again after a wipe",
};

/** Names some settings in a sentence. */
export function nameSettings(changes: readonly { readonly id: string }[]): string {
  const ids = [...new Set(changes.map(({ id }) => id))];
  const telling = ids.filter((id) =>
    !id.endsWith(".name") || !ids.some((other) => other !== id && other.startsWith(id.slice(0, -4)))
  ).map((id) => id.replace(/\.name$/, ""));
  return listedNames(telling, MAX_NAMES);
}

/** The warnings about settings that take effect later and that nothing tests. */
export function listUntestedWarnings(changes: readonly SettingChange[]): string[] {
  const untested = changes.filter(({ effect }) => effect.isUntested);
  const warnings = [...Map.groupBy(untested, ({ effect }) => effect.timing)].map(([timing, own]) =>
    `the change of ${nameSettings(own)} takes effect ${WHEN[timing]}, so the rollout cannot test it`
  );
  const unknown = changes.filter(({ effect }) => effect.isRebootUnknown);
  if (unknown.length === 0) return warnings;
  return [
    ...warnings,
    `the effects of ${nameSettings(unknown)} are unknown: if the Talos documentation says that ` +
    'the change needs a reboot, run "batuta ctl cluster reboot CLUSTER" after the rollout',
  ];
}

/** Warnings about when try mode cannot roll back a change; empty unless it changes the network. */
export function listTryModeWarnings(
  settings: readonly SettingChange[],
  hasTrial: boolean,
): string[] {
  if (!settings.some(({ effect }) => effect.isTried)) return [];
  if (!hasTrial) {
    return [
      "the configuration changes the network while try mode is off: a machine that loses its connection is not rolled back",
    ];
  }
  return [
    "the configuration changes the network: a running machine that loses its connection rolls back, unless " +
    "this is its first configuration or the connection fails only after the next reboot",
  ];
}
