// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens the agent's gRPC connection to a Keeper. The agent makes only outgoing connections and
 * trusts only the configured CA.
 *
 * @module
 */

import { isIP } from "node:net";
import { formatHostPort } from "../../../lib/lang/host_port.ts";
import { Keeper } from "../../../proto/gen/soul/keeper_pb.ts";
import { type Client, createChannel, createClient } from "../../../lib/rpc/client.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import type { Endpoint, SoulConfig } from "./config.ts";
import type { Seed } from "./seed.ts";

/** Shorter than the usual idle timeouts of load balancers. */
const KEEPALIVE_MS = 30_000;

/** Request sizes are limited in characters, each of which takes up to three bytes in UTF-8. */
const BYTES_PER_CHARACTER = 3;

export function sortByPriority(endpoints: readonly Endpoint[]): Endpoint[] {
  return endpoints.map((endpoint) => ({ endpoint, rank: endpoint.priority + Math.random() })).sort((
    a,
    b,
  ) => a.rank - b.rank).map(({ endpoint }) => endpoint);
}

export function dialKeeper(
  { keeper }: SoulConfig,
  host: string,
  port: number,
  tls: Seed | Pick<Seed, "ca">,
): Client<typeof Keeper> & { readonly close: () => void } {
  const timeoutMs = keeper.retry.handshake_timeout;
  const channel = createChannel({
    authority: formatHostPort({ host, port }),
    scheme: "https",
    keepaliveMs: KEEPALIVE_MS,
    dialTimeoutMs: timeoutMs,
    limits: {
      keepaliveTimeoutMs: 10_000,
      maxMessageBytes: BYTES_PER_CHARACTER * keeper.max_apply_size_mb << 20,
    },
    dial: async (signal) =>
      await wrapTlsClient(await dialTcp({ hostname: host, port, signal }), {
        ...tls,
        timeoutMs,
        ...isIP(host) ? { verifyAddress: host } : { serverName: host },
      }),
  });
  return { ...createClient(Keeper, channel), close: () => channel.close() };
}
