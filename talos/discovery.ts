// SPDX-License-Identifier: AGPL-3.0-or-later

/** Removes a machine's entry from a Talos discovery service. @module */

import { Cluster } from "../proto/gen/talos/discovery_pb.ts";
import { createChannel } from "../lib/rpc/channel.ts";
import { createClient } from "../lib/rpc/client.ts";
import { dialTcp } from "../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";

/** The services that the server may call. */
export interface DiscoveryServices {
  /** The allowed origins. Config patches, which any Operator can write, must not add others. */
  readonly origins: readonly string[];
  /** Removes an entry. Also succeeds if the entry does not exist. */
  remove(
    origin: string,
    entry: Record<"clusterId" | "affiliateId", string>,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Creates the client. Calls are rare, so each opens its own connection. */
export function createDiscoveryServices(origins: readonly string[]): DiscoveryServices {
  return {
    origins,
    remove: async (origin, entry, signal) => {
      const url = new URL(origin);
      const isSecure = url.protocol === "https:";
      const hostname = url.hostname.replace(/^\[|\]$/g, "");
      const port = Number(url.port || (isSecure ? 443 : 80));
      const name = /:|^[\d.]+$/.test(hostname)
        ? { verifyAddress: hostname }
        : { serverName: hostname };
      const channel = createChannel({
        authority: url.host,
        scheme: isSecure ? "https" : "http",
        dial: async (signal) => {
          const stream = await dialTcp({ hostname, port, signal });
          return isSecure ? await wrapTlsClient(stream, { ...name, alpn: ["h2"] }) : stream;
        },
      });
      try {
        await createClient(Cluster, channel).affiliateDelete(entry, { signal, timeoutMs: 10_000 });
      } finally {
        channel.close();
      }
    },
  };
}
