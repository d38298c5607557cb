// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens the two gRPC ports for agents: the bootstrap port for agents that have only a token, and
 * the stream port that requires a client certificate.
 *
 * @module
 */

import { Keeper } from "../../../proto/gen/soul/keeper_pb.ts";
import { type Handlers, implementService } from "../../../lib/rpc/grpc/service.ts";
import type { Limits } from "../../../lib/rpc/http2/limits.ts";
import { createRpcServer } from "../../../lib/rpc/server.ts";
import { listenTls, type TlsListenerOptions } from "../../../lib/rpc/stream/tls_listener.ts";
import type { Fleet } from "../fleet.ts";
import { onboard } from "./seeds.ts";
import { forAgent, type Streams } from "./streams.ts";

export interface AgentPorts {
  readonly bootstrap: number;
  readonly eventStream: number;
}

/** Listens until the instance stops. */
export function listenForAgents(fleet: Fleet, streams: Streams): AgentPorts {
  const { log, signal, counters, config: { kid, timings, listen: { grpc } } } = fleet;
  const listen = (
    { addr, tls }: typeof grpc.bootstrap,
    clients: Partial<TlsListenerOptions>,
    limits: Partial<Limits>,
    handlers: Partial<Handlers<typeof Keeper>>,
  ) => {
    const listener = listenTls({
      hostname: addr.host || "0.0.0.0",
      port: addr.port,
      certFile: tls.cert,
      keyFile: tls.key,
      log,
      ...clients,
    });
    const server = createRpcServer({
      log,
      limits: { maxConcurrentStreams: 4, ...limits },
      services: [implementService(Keeper, { ping: () => ({}), ...handlers })],
    });
    void server.serve(listener);
    signal.addEventListener("abort", () => server.close());
    return listener.port;
  };
  return {
    bootstrap: listen(grpc.bootstrap, {}, { maxMessageBytes: 16 << 10, idleMs: 30_000 }, {
      bootstrap: async (request) => {
        try {
          const seed = await onboard(fleet, request);
          counters.onboardings.inc({ result: "ok" });
          return { ...seed, kid };
        } catch (error) {
          counters.onboardings.inc({ result: "failed" });
          throw forAgent(fleet, error);
        }
      },
    }),
    eventStream: listen(grpc.event_stream, {
      caFile: grpc.event_stream.tls.ca,
      requestClientCert: "require",
    }, {
      maxMessageBytes: grpc.event_stream.max_apply_size_mb << 20,
      keepaliveMs: timings.lease,
      keepaliveTimeoutMs: 10_000,
    }, { eventStream: (messages, context) => streams.serve(messages, context) }),
  };
}
