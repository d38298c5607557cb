// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tunnels a machine's WireGuard packets over a gRPC stream, for networks that block UDP. A broken
 * stream is reopened.
 *
 * @module
 */

import type { Device } from "../../link/device/device.ts";
import { runOverGrpc } from "../../link/grpc/wireguard_over_grpc.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import type { Boot } from "../boot/boot.ts";

/** The delay before the stream is reopened after any error, including its replacement. */
const REOPEN_MS = 10_000;

/** Carries packets until the signal aborts. */
export async function relayPackets(
  { core }: Boot,
  device: Device,
  endpoint: string,
  openChannel: () => Channel,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const channel = openChannel();
    try {
      await runOverGrpc({ channel, packets: device.packets, endpoint, signal });
    } catch (error) {
      core.log.debug("packet stream of an emulated machine ended", { id: endpoint, error });
    } finally {
      channel.close();
    }
    await core.clock.sleep(REOPEN_MS, signal);
  }
}
