// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the tunnel device in the worker thread and executes requests from the main thread.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { type DeviceNet, startDevice } from "../device/device.ts";
import type { TunnelNet } from "../tunnel_net.ts";
import { dialByKernel } from "./kernel_net.ts";
import { HostedStream } from "./hosted_stream.ts";
import {
  clearKernelDevice,
  startKernelDevice,
  withAbandonedHint,
} from "../device/kernel_device.ts";
import type { QueueListener } from "../net/accept_queue.ts";
import type { IncomingTcp, TcpStream } from "../net/tcp_stream.ts";
import type { AttachedStream } from "../grpc/packet_streams.ts";
import { startTunDevice, type TunDevice } from "../device/tun_device.ts";
import { bindServerUdp } from "../udp/udp_library.ts";
import { preferNativeCipher } from "../wireguard/cipher.ts";
import {
  errorMessage,
  type InnerKind,
  type Post,
  type Reply,
  type Request,
  type StartMessage,
  type ToThread,
} from "./tunnel_messages.ts";

/** Handles the messages from the main thread. */
export interface TunnelHost extends Pick<TunnelNet, "dial"> {
  handle(message: ToThread): void;
}

/** Creates the host. No device runs until the main thread sends the "start" request. */
export function createTunnelHost(post: Post): TunnelHost {
  const streams = new Map<number, HostedStream>();
  const listeners = new Map<number, QueueListener<IncomingTcp>>();
  const cancels = new Map<number, AbortController>();
  const ways = new Map<number, AttachedStream>();
  let device: TunDevice | undefined;
  /** Absent if the main thread uses the kernel's sockets to reach the tunnel. */
  let net: DeviceNet | undefined;
  let nextHandle = 1;

  const addStream = (stream: TcpStream): number => {
    const handle = nextHandle++;
    streams.set(handle, new HostedStream(handle, stream, post));
    return handle;
  };
  const accept = async (handle: number, listener: QueueListener<IncomingTcp>): Promise<void> => {
    for await (const { stream, remoteAddress, remotePort } of listener) {
      const added = addStream(stream);
      post({ kind: "accepted", listener: handle, stream: added, remoteAddress, remotePort }, []);
      streams.get(added)?.start();
    }
  };
  const attach = (way: number, endpoint: string): void => {
    const attached = device?.packets.attach(endpoint, {
      send: (bytes) => post({ kind: "packet", way, bytes }, [bytes.buffer as ArrayBuffer]),
      end: (error) => post({ kind: "detached", way, error: errorMessage(error) }, []),
    });
    if (attached !== undefined) ways.set(way, attached);
  };
  const innerNet = (): DeviceNet => {
    if (net === undefined) {
      throw new CodedError("unavailable", "Cannot use the WireGuard tunnel: it is closed");
    }
    return net;
  };
  const started = (): TunDevice => {
    if (device === undefined) {
      throw new CodedError("unavailable", "Cannot use the WireGuard tunnel: it is closed");
    }
    return device;
  };
  const start = async (inner: InnerKind, options: StartMessage): Promise<TunDevice> => {
    if (inner === "kernel") return await startKernelDevice(options);
    clearKernelDevice(options);
    const all = { ...options, log: silentLogger, bindUdp: bindServerUdp };
    if (inner === "tun") return await startTunDevice(all);
    const user = await startDevice(all).catch((error) => {
      throw withAbandonedHint(error);
    });
    net = user.net;
    return user;
  };
  const answer = async (request: Request, signal: AbortSignal): Promise<Reply> => {
    switch (request.kind) {
      case "start": {
        device = await start(request.inner, request.options);
        device.failed.catch((error) => post({ kind: "failed", error: errorMessage(error) }, []));
        return {
          port: device.port,
          ...(request.inner === "kernel" ? {} : { cipher: preferNativeCipher() }),
          ...(device.receiveBufferBytes === undefined
            ? {}
            : { receiveBufferBytes: device.receiveBufferBytes }),
        };
      }
      case "listen": {
        const listener = await innerNet().listen(request.port);
        const handle = nextHandle++;
        listeners.set(handle, listener);
        void accept(handle, listener).finally(() => listeners.delete(handle));
        return { handle, port: listener.port };
      }
      case "dial": {
        const stream = await innerNet().dial(request.address, request.port, { signal });
        return { handle: addStream(stream) };
      }
      case "putPeer":
        await started().peers.put(request.peer, request.config, { signal });
        return {};
      case "removePeer":
        await started().peers.remove(request.peer, { signal });
        return {};
      case "stats":
        return { stats: await started().peers.stats(request.ids) };
      case "close":
        await device?.close();
        device = net = undefined;
        return {};
    }
  };
  const serve = async (id: number, request: Request): Promise<void> => {
    const cancel = new AbortController();
    cancels.set(id, cancel);
    try {
      const reply = await answer(request, cancel.signal);
      post({ kind: "reply", id, reply }, []);
      // Start the stream only now, so that its data cannot overtake the reply with its handle.
      if (reply.handle !== undefined) streams.get(reply.handle)?.start();
    } catch (error) {
      post({ kind: "error", id, error: errorMessage(error) }, []);
    } finally {
      cancels.delete(id);
    }
  };
  return {
    dial: (...args) => Promise.try(() => started() && (net?.dial ?? dialByKernel)(...args)),
    handle(message) {
      switch (message.kind) {
        case "request":
          return void serve(message.id, message.request);
        case "cancel":
          return cancels.get(message.id)?.abort();
        case "closeListener":
          return listeners.get(message.listener)?.close();
        case "data":
          return streams.get(message.stream)?.write(message.bytes);
        case "credit":
          return streams.get(message.stream)?.addCredit(message.bytes);
        case "closeWrite":
          return streams.get(message.stream)?.closeWrite();
        case "closeStream":
          streams.get(message.stream)?.close();
          return void streams.delete(message.stream);
        case "attach":
          return attach(message.way, message.endpoint);
        case "packet":
          return ways.get(message.way)?.receive(message.bytes);
        case "detach":
          ways.get(message.way)?.detach();
          ways.delete(message.way);
          return;
      }
    },
  };
}
