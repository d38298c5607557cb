// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The API port from the first moment on: probes are answered while the server starts or stands by,
 * and clients are told to try again.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { rawService } from "../../rpc/grpc/service.ts";
import type { RpcServer, RpcServerOptions } from "../../rpc/server.ts";
import type { StreamListener } from "../../rpc/stream/stream.ts";
import { listenTcp } from "../../rpc/stream/tcp.ts";
import { listenTls } from "../../rpc/stream/tls_listener.ts";
import { createGate, type Gate } from "../api/gate.ts";
import { createGatedServer } from "../api/gated_server.ts";
import { createHttpRoutes } from "../api/http.ts";
import { reachOf } from "../config/address.ts";
import type { Config } from "../config/parse_config.ts";
import { closeRpc, type Context, inBackground } from "./context.ts";

/** What the port serves. */
type Apis = Pick<RpcServerOptions, "services" | "http">;

/** The port, in the hands of one server at a time. */
export interface ApiPort {
  readonly port: number;
  /** Admits every caller of the port; handlers ask it about the resources that they touch. */
  readonly gate: Gate;
  /** Says why the server does not serve yet. */
  setReason(reason: string): void;
  /** Gives the port to the APIs that serve from here on, behind its gate. */
  handTo(apis: Apis): Promise<void>;
}

/** Opens the port; it is closed with the server that holds it last. */
export function openApiPort(context: Context): ApiPort {
  const { config, log, observer, cleanup } = context;
  const { host: hostname, port } = config.api.bindAddress;
  const listener = listenConfigured({ hostname, port, log }, config.api.tls);
  const reach = reachOf(hostname) === "loopback" ? "loopback" : "exposed";
  const { enabled, publicMetrics } = config.auth;
  const gate = createGate(CATALOGUE, { mode: enabled ? "accounts" : reach, publicMetrics });
  const serverOf = (apis: Apis): RpcServer => createGatedServer(gate, { ...apis, log, observer });
  let reason = "starting";
  let current = serverOf(waitingApis(context, () => reason));
  inBackground(context, acceptFor(listener, () => current));
  cleanup.defer(() => closeRpc(current, listener));
  return {
    port: listener.port,
    gate,
    setReason: (text) => {
      reason = text;
    },
    handTo: async (apis) => {
      const before = current;
      current = serverOf(apis);
      // A connection that was opened for a probe is opened again by the next one.
      await before.drain(0);
      before.close();
    },
  };
}

async function acceptFor(listener: StreamListener, current: () => RpcServer): Promise<void> {
  for await (const incoming of listener) void current().handle(incoming);
}

function waitingApis({ registry }: Context, reason: () => string): Apis {
  const refuse = (): never => {
    throw new CodedError("unavailable", `Cannot serve yet: ${reason()}`);
  };
  const methods = Object.fromEntries(
    State.methods.map(({ name, methodKind }) => [
      name,
      methodKind === "unary" ? { unary: refuse } : { serverStream: refuse },
    ]),
  );
  return {
    services: [rawService(State.typeName, methods)],
    http: createHttpRoutes({
      registry,
      readiness: () => ({ problems: [reason()], notes: [] }),
    }),
  };
}

/** Listens as the configuration says, with TLS where it names a certificate. */
export function listenConfigured(
  at: { readonly hostname: string; readonly port: number; readonly log: Logger },
  { certificate, key }: Config["api"]["tls"],
): StreamListener {
  if (certificate === undefined || key === undefined) return listenTcp(at);
  return listenTls({ ...at, certFile: certificate, keyFile: key });
}
