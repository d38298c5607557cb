// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Remembers the Talos version inside a machine's earlier images, so that a rollback also works to a
 * version that is no longer offered.
 *
 * @module
 */

import type { Found } from "../../../lib/cosi/inputs.ts";
import type { MachineUpgradeSpec, SystemImage } from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";

const KEPT = 8;

/** Adds the installed image to the earlier ones, unless its version is its Talos version. */
export function rememberImage({ installed, earlierImages }: MachineUpgradeSpec): SystemImage[] {
  if (installed === undefined || installed.version === installed.talos) return earlierImages;
  const others = earlierImages.filter(({ version }) => version !== installed.version);
  return [{ ...installed, schematic: "" }, ...others].slice(0, KEPT);
}

/** The Talos version inside an image version. Defaults to the image version. */
export function rememberedTalos(upgrade: Found<typeof MachineUpgrade>, version: string): string {
  return upgrade?.spec.earlierImages.find((image) => image.version === version)?.talos ?? version;
}
