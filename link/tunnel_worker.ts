// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point of the tunnel's worker thread, which `startTunnel` starts. @module */

import { WORKER_READY } from "../lib/base/worker.ts";
import { createTunnelHost, type TunnelHost } from "./tunnel/tunnel_host.ts";
import { ChannelReceiver, createChannelSender } from "./tunnel/thread_channel.ts";
import type { ChannelMemory, FromThread, ToThread } from "./tunnel/tunnel_messages.ts";
import type { TunnelNet } from "./tunnel_net.ts";

interface WorkerScope {
  onmessage:
    | ((event: MessageEvent<ChannelMemory | MessagePort | ToThread[] | null>) => void)
    | null;
  postMessage(message: FromThread[] | typeof WORKER_READY, transfer?: Transferable[]): void;
}

type PortReceiver = (port: MessagePort, net: Pick<TunnelNet, "dial">) => void;

let receivePort: PortReceiver | undefined;

/** Lets a module that imports this one take the ports of `sendPort`, and dial within this thread. */
export function receivePorts(receiver: PortReceiver): void {
  receivePort = receiver;
}

/** Handles the main thread's messages until the worker is terminated. */
function runTunnelWorker(scope: WorkerScope): void {
  let receiver: ChannelReceiver<ToThread> | undefined;
  let host: TunnelHost;
  scope.onmessage = ({ data }) => {
    if (data === null) return;
    if (Array.isArray(data)) return receiver?.receive(data);
    if (data instanceof MessagePort) return receivePort?.(data, host);
    host = createTunnelHost(createChannelSender<FromThread>({
      memory: data.fromThread,
      post: (batch, transfer) => scope.postMessage(batch, transfer),
      // The datagrams of one read are handled synchronously, so their messages share a wake-up.
      defer: queueMicrotask,
    }));
    receiver = new ChannelReceiver<ToThread>(data.toThread, host.handle);
  };
  scope.postMessage(WORKER_READY);
}

// Loading this module starts the tunnel host only in the worker thread that is named "tunnel".
const scope: unknown = globalThis;
if (isWorkerScope(scope)) runTunnelWorker(scope);

function isWorkerScope(value: unknown): value is WorkerScope {
  return typeof value === "object" && value !== null && "WorkerGlobalScope" in value &&
    "name" in value && value.name === "tunnel";
}
