// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the clock of an API server, also while the two sides reject each other's certificates. @module */

import type { TimeBounds } from "../../lib/base/clock.ts";
import { readHostPort } from "../../lib/lang/host_port.ts";
import { openHttpConnection } from "../../lib/rpc/http1/client.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import type { KubernetesDialer } from "./caller.ts";

const TIMEOUT_MS = 5_000;

/**
 * The header `Date`, which a refusal has too, or else the validity of the serving certificate. The
 * request has no credentials, and the tunnel authenticates the machine.
 */
export async function readApiServerTime(
  net: KubernetesDialer,
  endpoint: string,
  stop: AbortSignal,
): Promise<TimeBounds | undefined> {
  const { host, port } = readHostPort(endpoint, "endpoint");
  const signal = AbortSignal.any([stop, AbortSignal.timeout(TIMEOUT_MS)]);
  const stream = await net.dial(host, port, { signal }).catch(() => undefined);
  if (stream === undefined) return undefined;
  const close = (): void => stream.close();
  signal.addEventListener("abort", close, { once: true });
  try {
    signal.throwIfAborted();
    const secure = await wrapTlsClient(stream, { insecure: true, alpn: ["http/1.1"] });
    const { validFrom = "", validTo = "" } = secure.peerCertificate ?? {};
    const { headers } = await openHttpConnection(secure, endpoint)
      .send({ method: "GET", target: "/version" }).finally(() => secure.close());
    const date = headers.get("date");
    const time = {
      earliestMs: Date.parse(date ?? validFrom),
      latestMs: Date.parse(date ?? validTo),
    };
    return Number.isNaN(time.earliestMs + time.latestMs) ? undefined : time;
  } catch {
    // The load balancer reports an API server that does not answer.
    return undefined;
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}
