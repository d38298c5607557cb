// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The far end of a tunnel in `proxy_bench.ts`, in a process of its own so that its CPU time is known.
 *
 * Batuta reaches the API server through an emulated machine. That machine has only Batuta as a peer,
 * so nginx gets a copy of its data path: the same device and the same relay.
 *
 * @module
 */

import { silentLogger } from "../../lib/base/log.ts";
import { startFleetThread } from "../../lab/fleet/thread.ts";
import type { KubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { startDevice } from "../../link/device/device.ts";
import { pipeBoth } from "../../lib/rpc/stream/pipe.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { serveLines } from "./line_process.ts";

/** Boots the emulated machine, which runs the real API server. */
export interface MachineRequest {
  readonly kind: "machine";
  readonly kernelArgs: string;
  readonly kubernetes: { readonly programs: KubernetesPrograms; readonly directory: string };
}

/** Relays a port inside the tunnel to the same port on loopback. The reply is the UDP port. */
export interface RelayRequest {
  readonly kind: "relay";
  readonly privateKey: string;
  readonly address: string;
  readonly peerKey: string;
  readonly port: number;
}

const bindAddress = "127.0.0.1";

async function relay(request: RelayRequest, cleanup: AsyncDisposableStack): Promise<number> {
  const { privateKey, address, peerKey, port } = request;
  const device = await startDevice({
    privateKey,
    port: 0,
    bindAddress,
    address,
    log: silentLogger,
  });
  const stop = new AbortController();
  cleanup.defer(() => device.close());
  cleanup.defer(() => stop.abort());
  await device.peers.put("server", { publicKey: peerKey, allowedIp: SERVER_ADDRESS });
  const listener = await device.net.listen(port);
  void (async () => {
    for await (const { stream } of listener) {
      dialTcp({ hostname: bindAddress, port }).then(
        (server) => pipeBoth(stream, server, stop.signal),
        () => stream.close(),
      );
    }
  })();
  return device.port;
}

if (import.meta.main) {
  await using cleanup = new AsyncDisposableStack();
  await serveLines(async (message) => {
    const request = message as MachineRequest | RelayRequest;
    if (request.kind === "relay") return await relay(request, cleanup);
    const { kernelArgs, kubernetes } = request;
    const fleet = await startFleetThread({ count: 1, kernelArgs, bindAddress, kubernetes });
    cleanup.defer(() => fleet.close());
  });
}
