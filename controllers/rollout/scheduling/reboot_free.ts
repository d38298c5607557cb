// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the changes to which a blocked drain yields its rollout slot. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { redactedText } from "../../config/config_text.ts";
import { changedSettings } from "../../../talos/config/effects/settings.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;

/** By desired configuration, because a blocked set is polled. It is applied at most once. */
const REBOOTS = new WeakMap<Uint8Array, boolean>();

/** Whether a dry run has shown that the machine's unsent change reboots it. */
export function needsRebootStill({ applyingSha256, preRebootBootId }: Status["spec"]): boolean {
  return applyingSha256 !== "" && preRebootBootId !== "";
}

/** The machines that wait for a slot, with a change that is not known to reboot them. */
export function listRebootFreeRequests(
  statuses: readonly Status[],
  configs: readonly Resource<typeof ClusterMachineConfig>[],
): string[] {
  const desired = new Map(configs.map(({ metadata, spec }) => [metadata.id, spec.data]));
  return statuses.filter(({ metadata, spec }) => {
    const data = desired.get(metadata.id);
    if (!spec.slotRequest || data === undefined || needsRebootStill(spec)) return false;
    const reboots = REBOOTS.get(data) ??
      changedSettings(spec.redactedCurrentMachineConfig, redactedText(data))
        .some(({ effect }) => effect.reboot !== undefined);
    REBOOTS.set(data, reboots);
    return !reboots;
  }).map(({ metadata }) => metadata.id);
}
