// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point of the tunnel's worker thread, which `startTunnel` starts. @module */

import { WORKER_READY } from "../base/worker.ts";
import { createTunnelHost } from "./tunnel/tunnel_host.ts";
import { ChannelReceiver, createChannelSender } from "./tunnel/thread_channel.ts";
import type { ChannelMemory, FromThread, ToThread } from "./tunnel/tunnel_messages.ts";

interface WorkerScope {
  onmessage: ((event: MessageEvent<ChannelMemory | ToThread[]>) => void) | null;
  postMessage(message: FromThread[] | typeof WORKER_READY, transfer?: Transferable[]): void;
}

/** Handles the main thread's messages until the worker is terminated. */
function runTunnelWorker(scope: WorkerScope): void {
  let receiver: ChannelReceiver<ToThread> | undefined;
  scope.onmessage = ({ data }) => {
    if (Array.isArray(data)) return receiver?.receive(data);
    const host = createTunnelHost(createChannelSender<FromThread>({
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
