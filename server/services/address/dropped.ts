// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns at each start while machines depend on a join URL that the server no longer serves. @module */

import type { Logger } from "../../../lib/base/log.ts";
import { plainJoinUrl } from "../../../resources/talos/kernel_arguments.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { findMachineUses, type JoinUrls, servedJoinUrls } from "./machine_uses.ts";

const NAMES_SHOWN = 10;

/**
 * Compares the configuration with that of the last start. It must run before the state is seeded.
 *
 * @returns The fields of the SiderolinkAPIConfig, with the URLs to check at the next start.
 */
export async function checkDroppedUrls(
  state: StateView,
  config: JoinUrls,
  log: Pick<Logger, "warn">,
): Promise<{ formerJoinUrls: string[]; servedJoinUrls: string[] }> {
  const [stored] = listResources(state, SiderolinkAPIConfig);
  const [own, ...former] = servedJoinUrls(config);
  const dropped = [
    ...stored?.spec.formerJoinUrls ?? [],
    ...stored === undefined ? [] : [plainJoinUrl(stored.spec.machineApiAdvertisedUrl)],
  ].filter((url) => url !== own && !former.includes(url));
  const uses = dropped.length === 0 ? [] : await findMachineUses(state, config);
  const needed = Map.groupBy(
    uses.filter(({ address }) => dropped.includes(address)),
    (use) => use.address,
  );
  for (const [address, group] of needed) {
    const names = [...new Set(group.map(({ name }) => name))];
    log.warn("machines depend on a join URL that is no longer configured", {
      address,
      reason: `${names.length} machines (${names.slice(0, NAMES_SHOWN).join(", ")}) may not ` +
        'reconnect after a reboot or a reset; add the URL to formerMachineApiUrls, and run "batuta ctl address status"',
    });
  }
  return { formerJoinUrls: [...former, ...needed.keys()], servedJoinUrls: former };
}
