// SPDX-License-Identifier: AGPL-3.0-or-later

/** The network card of a machine whose address is on this host's loopback interface. @module */

import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import type { Boot } from "../boot/boot.ts";
import { admits } from "./firewall.ts";

/** A network on which a machine serves: the tunnel, or its own network card. */
export interface ServingNetwork {
  listen(port: number): Promise<StreamListener>;
}

/** Whether clients on this host can reach the machine without the tunnel. */
export function isDirectlyReachable({ core }: Boot): boolean {
  return core.hardware.address.startsWith("127.");
}

/** Whether the firewall drops a new connection of a client on this host. */
export function blocksClient(boot: Boot, source: string, port: number): boolean {
  return source.startsWith("127.") && !admits(boot.config?.documents ?? [], source, port);
}

/** The machine's own network, if clients on this host can reach it. */
export function directNetwork(boot: Boot): ServingNetwork | undefined {
  if (!isDirectlyReachable(boot)) return undefined;
  const hostname = boot.core.hardware.address;
  return { listen: (port) => Promise.try(() => listenTcp({ hostname, port })) };
}
