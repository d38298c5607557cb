// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the Keeper's HTTP listeners for the operator API and for metrics. @module */

import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { getRequestListener } from "@hono/node-server";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { createRateLimit } from "../../../lib/base/rate_limit.ts";
import { classifyHost } from "../../../lib/lang/config/address.ts";
import { formatHostPort, type HostPort } from "../../../lib/lang/host_port.ts";
import type { Tokens } from "../access/tokens.ts";
import type { Fleet } from "../fleet.ts";
import { problemResponse } from "./api_error.ts";
import { createRoutes, type UiHandler } from "./routes.ts";
import { CertificateFiles, checkedPem, type Pem } from "../../../lib/base/certificate_files.ts";

export interface Listener extends AsyncDisposable {
  readonly url: string;
}

interface Place {
  readonly addr: HostPort;
  readonly tls?: Readonly<Record<"cert" | "key" | "client_ca", string | undefined>>;
  readonly max_connections: number;
}

/** The grace period for in-flight requests when the Keeper stops. */
const GRACE_MS = 2000;

const METRICS_CONNECTIONS = 100;

/** Keeps slow or silent clients from holding a connection for ever, in ms. */
const TIMEOUTS = {
  handshakeTimeout: 30_000,
  headersTimeout: 30_000,
  requestTimeout: 60_000,
  connectionsCheckingInterval: 5000,
  // Longer than clients keep idle connections, so that none is closed while a client reuses it.
  keepAliveTimeout: 120_000,
};

/** Gives the server renewed files before the next handshake. */
function following(files: CertificateFiles<Pem>, server: TlsServer): TlsServer {
  let used = files.current();
  return server.prependListener("connection", () => {
    if (used !== (used = files.current())) server.setSecureContext(used);
  });
}

async function listen(
  name: string,
  { addr, tls, max_connections }: Place,
  log: Logger,
  answer: (request: Request) => Response | Promise<Response>,
  stopping?: AbortController,
): Promise<Listener> {
  try {
    const pair = tls?.cert && tls.key
      ? new CertificateFiles({ ...tls, ca: tls.client_ca }, checkedPem, log)
      : undefined;
    const clients = tls?.client_ca && { requestCert: true, rejectUnauthorized: true };
    const handler = getRequestListener(answer, {
      overrideGlobalObjects: false,
      hostname: "localhost",
      errorHandler: () =>
        problemResponse({ code: "malformed-request", message: "The request cannot be read" }, "/"),
    });
    const server = pair
      ? following(pair, createTlsServer({ ...pair.current(), ...clients, ...TIMEOUTS }, handler))
      : createServer(TIMEOUTS, handler);
    server.maxConnections = max_connections;
    const mayWarn = createRateLimit({ perSecond: 0.1, burst: 1, sources: 1, clock: systemClock });
    server.on("connection", () =>
      server.getConnections((_, count) => {
        if (count < max_connections || !mayWarn(name)) return;
        log.warn("connection limit reached", { reason: `listen.${name} has ${count} connections` });
      }));
    await once(server.listen(addr.port, addr.host || "0.0.0.0"), "listening");
    const { address: host, port } = server.address() as AddressInfo;
    return {
      url: `${pair ? "https" : "http"}://${formatHostPort({ host, port })}`,
      async [Symbol.asyncDispose]() {
        stopping?.abort();
        const late = Promise.withResolvers<unknown>();
        const timer = setTimeout(late.resolve, GRACE_MS);
        server.close(late.resolve);
        await late.promise;
        clearTimeout(timer);
        server.closeAllConnections();
      },
    };
  } catch (cause) {
    throw new CodedError(
      "unavailable",
      `Cannot open the port of the setting listen.${name} at "${formatHostPort(addr)}"`,
      { cause },
    );
  }
}

export function listenForOperators(
  fleet: Fleet,
  tokens: Tokens,
  ui?: UiHandler,
): Promise<Listener> {
  const place = fleet.config.listen.openapi;
  if (!place.tls.cert && classifyHost(place.addr.host) !== "loopback") {
    fleet.log.warn("operator tokens are sent unencrypted to the Keeper's HTTP API", {
      reason: "listen.openapi has no tls",
    });
  }
  const stopping = new AbortController();
  const routes = createRoutes(fleet, tokens, stopping.signal, ui);
  return listen("openapi", place, fleet.log, (request) => routes.fetch(request), stopping);
}

export function listenForMetrics({ config, metrics, log }: Fleet): Promise<Listener> {
  const place = { ...config.listen.metrics, max_connections: METRICS_CONNECTIONS };
  return listen("metrics", place, log, async ({ url }) => {
    if (new URL(url).pathname !== "/metrics") {
      return new Response("See /metrics\n", { status: 404 });
    }
    return new Response(await metrics.metrics(), {
      headers: { "content-type": metrics.contentType },
    });
  });
}
