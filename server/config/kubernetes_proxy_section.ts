// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `kubernetesProxy` section of the server configuration. @module */

import { key, optionalKey, section } from "../../lib/lang/config/schema.ts";
import {
  parseBind,
  parseFlag,
  parseIntegerInRange,
  parseOrigin,
} from "../../lib/lang/config/values.ts";
import type { HostPort } from "../../lib/lang/host_port.ts";

const DEFAULT_PORT = 8095;

/** The port through which `kubectl` reaches all clusters. */
export const KUBERNETES_PROXY = section({
  bindAddress: optionalKey({
    syntax: "host:port",
    doc: "Listen address of the Kubernetes proxy, which always uses TLS. Default: port 8095 on" +
      " the host of `api.bindAddress`.",
    parse: parseBind,
  }),
  advertisedUrl: optionalKey<string>({
    syntax: "https://host:port",
    doc:
      "URL of the Kubernetes proxy in kubeconfigs. Default: the API's host with the proxy's port.",
    parse: (value) => {
      const parsed = parseOrigin(value);
      if ("ok" in parsed && parsed.ok.startsWith("https:")) return parsed;
      return { rule: "must be https://host:port: kubectl sends no token without TLS" };
    },
  }),
  externalTls: key({
    syntax: "true, false",
    fallback: false,
    doc:
      "Set `true` if a reverse proxy terminates TLS at `advertisedUrl`. Kubeconfigs then trust " +
      "`api.tls.certificateAuthority` or the public CAs, instead of the built-in CA.",
    parse: parseFlag,
  }),
  maxRequests: key({
    syntax: "number",
    fallback: 4000,
    doc:
      "Maximum open Kubernetes API requests per account, including watches, across all clusters.",
    parse: parseIntegerInRange(1, 20_000),
  }),
});

/** The listen address of the proxy, with the default filled in. */
export function kubernetesProxyAddressOf(
  { kubernetesProxy, api: { bindAddress: api } }: {
    readonly kubernetesProxy: { readonly bindAddress: HostPort | undefined };
    readonly api: { readonly bindAddress: HostPort };
  },
): HostPort {
  return kubernetesProxy.bindAddress ?? { host: api.host, port: api.port === 0 ? 0 : DEFAULT_PORT };
}
