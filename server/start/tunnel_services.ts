// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the ports of optional services at the server's tunnel address. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { KMS_PORT } from "../../lib/base/tunnel.ts";
import type { TunnelNet } from "../../link/tunnel_net.ts";
import { createRpcServer, type RpcServerOptions } from "../../lib/rpc/server.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { DISCOVERY_PORT, REGISTRY_PORT } from "../config/tunnel_ports.ts";
import { type Context, inBackground } from "./context.ts";

/** The ports of the optional services that are enabled. The port filters admit only these. */
export function optionalTunnelPorts(config: Context["config"]): number[] {
  const services: [port: number, isEnabled: boolean][] = [
    [DISCOVERY_PORT, config.discovery.enabled],
    [REGISTRY_PORT, config.registry.enabled],
    [KMS_PORT, config.kms.enabled],
  ];
  return config.wireguard.enabled ? services.filter(([, isOn]) => isOn).map(([port]) => port) : [];
}

/**
 * Listens on a port of `optionalTunnelPorts` until the server stops.
 *
 * @throws CodedError `failedPrecondition` for any other port. Mode `user` has no port filter, so the
 *   mistake would otherwise show only in the other modes.
 */
export async function listenInTunnel(
  { config, cleanup }: Context,
  net: TunnelNet,
  port: number,
): Promise<StreamListener> {
  if (!optionalTunnelPorts(config).includes(port)) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot listen on tunnel port ${port}: the port is not open to machines`,
    );
  }
  const listener = await net.listen(port);
  cleanup.defer(() => listener.close());
  return listener;
}

/** Serves gRPC, without TLS, on a port of `optionalTunnelPorts` until the server stops. */
export async function serveRpcInTunnel(
  context: Context,
  net: TunnelNet,
  port: number,
  options: Omit<RpcServerOptions, "log" | "observer">,
): Promise<void> {
  const listener = await listenInTunnel(context, net, port);
  const server = createRpcServer({ ...options, log: context.log, observer: context.observer });
  inBackground(context, server.serve(listener));
  // Tunnels over gRPC have already ended by then, so waiting for their calls only delays the exit.
  context.cleanup.defer(() => server.close());
}
