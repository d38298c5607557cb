// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Detects an image that a machine got after the restored state was backed up. Its schematic becomes
 * the desired one, so that resuming the cluster reinstalls no machine.
 *
 * @module
 */

import {
  installSourceOf,
  namesSchematic,
  PLAIN_SCHEMATIC,
} from "../../controllers/config/install/install_image.ts";
import { readMachineSettings } from "../../controllers/shared/machine_settings.ts";
import { isSameSchematic } from "../../controllers/config/image/system_image.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import type { Difference } from "./newer_versions.ts";
import type { ReadBack } from "./read_back.ts";

const UNPINNED = { factoryHost: "", template: undefined };

function shortId(schematic: string): string {
  return (schematic || PLAIN_SCHEMATIC).slice(0, 8);
}

/** Reports a machine that runs neither its recorded schematic nor its desired one. */
export function findOtherSchematic(
  state: StateCore,
  cluster: string,
  { machine, schematic: running }: ReadBack,
): Difference[] {
  const { installed, adopted } = peekResource(state, MachineUpgrade, machine)?.spec ?? {};
  const desired = peekResource(state, SchematicConfiguration, machine)?.spec.schematicId;
  const settings = readMachineSettings(state, cluster, machine);
  const source = installSourceOf(
    peekResource(state, ClusterConfigVersion, cluster),
    UNPINNED,
    settings,
  );
  // An adopted machine already ran a different image before the backup.
  if (desired === undefined || adopted || !namesSchematic(source.template)) return [];
  const recorded = installed?.schematic ?? desired;
  if ([recorded, desired].some((id) => isSameSchematic(id, running))) return [];
  return [{
    text: `machine ${machine} got another image after the backup (schematic ${shortId(running)}, ` +
      `not ${shortId(recorded)}) and keeps it: apply its extensions and kernel ` +
      "arguments again, or the next change to them starts from the restored ones",
    record: async () => {
      const stored = peekResource(state, SchematicConfiguration, machine);
      if (stored === undefined) return;
      const spec = { ...stored.spec, schematicId: running };
      await replaceResource(state, SchematicConfiguration, stored, { spec });
    },
  }];
}
