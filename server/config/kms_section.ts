// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `kms` section of the server configuration. @module */

import { list, requiredKey, section } from "../../lib/lang/config/schema.ts";
import { parseKeyLocation } from "../../lib/lang/config/values.ts";
import { flag } from "./keys.ts";

/** The key management service that unlocks the disks of machines. */
export const KMS = section({
  enabled: flag(
    false,
    "Serves a KMS inside the tunnel, for clusters with the feature `diskEncryption`.",
  ),
  recoveryKeyFiles: list(requiredKey({
    syntax: "path",
    secret: true,
    doc: "Files with recovery keys of another server or of a deleted cluster. The KMS also " +
      "unlocks the disks that these keys sealed.",
    parse: parseKeyLocation,
  })),
  assumeTrustedCertificate: flag(
    false,
    "Confirms that Talos trusts the certificate at an `https://` `machineApiAdvertisedUrl` " +
      "without any configuration. Machines do not boot if this is wrong.",
  ),
  assumeInstallerJoins: flag(
    false,
    "Confirms that your own installer and disk images contain the kernel argument `siderolink.api`. " +
      "Machines do not boot if this is wrong.",
  ),
});
