// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `discovery` section of the server configuration. @module */

import { optionalKey, section } from "../../lib/lang/config/schema.ts";
import { parseBind } from "../../lib/lang/config/values.ts";
import { flag, keyPlace, optionalText } from "./keys.ts";

/** The embedded discovery service. */
export const DISCOVERY = section({
  enabled: flag(
    false,
    "Runs the embedded discovery service inside the tunnel, for clusters with the feature " +
      "`useEmbeddedDiscoveryService`.",
  ),
  bindAddress: optionalKey({
    syntax: "host:port",
    doc: "Additional listen address of the discovery service, outside the tunnel. There it tells " +
      "machines their public address, which KubeSpan needs behind NAT.",
    parse: parseBind,
  }),
  tls: section({
    certificate: optionalText(
      "path",
      "PEM file with the certificate chain for `discovery.bindAddress`. Requires `key`.",
    ),
    key: keyPlace("path", "PEM file with the private key. Requires `certificate`."),
  }),
});
