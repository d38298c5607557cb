// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports a machine that runs a newer Talos than its cluster specifies, after a manual upgrade or a
 * state restore.
 *
 * @module
 */

import { isLowerVersion } from "../../../lib/lang/version.ts";
import type { Image } from "../../config/image/system_image.ts";

/** The failure message for such a machine. It never advises a retry, which would downgrade. */
export function whyNewerThanDesired(running: Image, desired: Image): string | undefined {
  if (!isLowerVersion(desired.talos, running.talos)) return undefined;
  return `the machine runs Talos ${running.talos}, which is newer than the cluster's ` +
    `${desired.version}: set the cluster to the version that the machine runs`;
}
