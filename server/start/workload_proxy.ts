// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the workload proxy, through which browsers reach exposed services. @module */

import { systemClock as clock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { KubernetesDialer } from "../../adapters/kubernetes/caller.ts";
import type { HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { type ApiPort, listenConfigured } from "./api_port.ts";
import { type Context, inBackground } from "./context.ts";

/**
 * Opens the proxy's port if a domain is configured, and returns the routes to add to the API port.
 */
export async function startWorkloadProxy(
  context: Context,
  { url, authorizer, confirmations }: ApiPort,
  state: StateCore,
  net: KubernetesDialer,
): Promise<HttpRoutes> {
  const { config, log, signal } = context;
  const { domain: origin, bindAddress: { host: hostname, port }, tls } = config.workloadProxy;
  if (origin === undefined) return {};
  const { serveWorkloadProxy } = await import("../proxy/workload/proxy.ts");
  const { GRANT_PATH, WorkloadAuthenticator } = await import(
    "../proxy/workload/authenticator.ts"
  );
  const visits = new WorkloadAuthenticator({
    state,
    clock,
    url,
    authorizer,
    confirmations,
    origin,
  });
  const listener = listenConfigured(context, { hostname, port, alpn: ["http/1.1"] }, tls);
  inBackground(context, serveWorkloadProxy(listener, { visits, state, net, clock, log, signal }));
  log.info("workload proxy started", { address: origin });
  return authorizer.mode === "accounts" ? { [GRANT_PATH]: (request) => visits.grant(request) } : {};
}
