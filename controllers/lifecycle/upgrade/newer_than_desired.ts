// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports a machine that runs a newer Talos than its cluster specifies, after a manual upgrade or a
 * state restore.
 *
 * @module
 */

import { isLowerVersion } from "../../../lib/lang/version.ts";
import { identify, type Image, type ReportedImage } from "../../config/image/system_image.ts";
import { type MachineUpgradeSpec } from "../../../proto/gen/batuta/upgrade_pb.ts";

/** The failure message for such a machine. It never advises a retry, which would downgrade. */
export function whyNewerThanDesired(running: Image, desired: Image): string | undefined {
  if (!isLowerVersion(desired.talos, running.talos)) return undefined;
  return `the machine runs Talos ${running.talos}, which is newer than the cluster's ` +
    `${desired.version}: set the cluster to the version that the machine runs`;
}

/**
 * The version to which another tool has upgraded an idle member; empty if none has. A machine that
 * joins with a newer version has no recorded image yet.
 */
export function findExternalVersion(
  record: MachineUpgradeSpec,
  seen: ReportedImage,
  desired: Image,
): string {
  const { installed, externalVersion, needsReinstall } = record;
  const { talos } = identify({ ...seen, schematic: undefined }, installed, desired);
  if (installed === undefined || talos === desired.talos) return "";
  // A machine that needs a reinstallation can boot this server's failed upgrade again.
  const hasRisen = isLowerVersion(installed.talos, talos) && !needsReinstall;
  return hasRisen || talos === externalVersion ? talos : "";
}
