// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A minimal server for tests of emulated machines: provisioning, the tunnel, event and log sinks,
 * and API clients. It has no controllers.
 *
 * @module
 */

import { systemClock } from "../lib/base/clock.ts";
import { CodedError } from "../lib/base/errors.ts";
import { silentLogger } from "../lib/base/log.ts";
import {
  randomNodeAddress,
  randomVirtualAddress,
  SERVER_ADDRESS,
  VIRTUAL_PORT,
} from "../link/addresses.ts";
import { wireguardOverGrpcService } from "../link/grpc/wireguard_over_grpc.ts";
import { type Device, startDevice } from "../link/device/device.ts";
import { eventSinkService, type MachineEvent } from "../link/logs/events.ts";
import { generateKey, type KeyPair } from "../link/wireguard/keys.ts";
import { serveKernelLog } from "../link/logs/kmsg.ts";
import { type JoinReply, type JoinRequest, provisionService } from "../link/provision/provision.ts";
import { createSignal, type Signal } from "./signal.ts";
import { type Channel, createChannel } from "../lib/rpc/client.ts";
import { createRpcServer } from "../lib/rpc/server.ts";
import { listenTcp } from "../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";

/** The TLS credentials of a client. */
export interface TestCredentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** A server that admits every machine with the right token. */
export interface TestServer {
  /** The kernel arguments with which machines join this server. */
  readonly kernelArgs: string;
  /** The join requests, in order of arrival. */
  readonly joins: JoinRequest[];
  readonly events: MachineEvent[];
  readonly kernelLines: string[];
  readonly device: Device;
  /** Machines by UUID, with their tunnel address. */
  readonly addresses: ReadonlyMap<string, string>;
  /** While set, every event is rejected with an error, so that the machine resends it. */
  failEvents: boolean;
  /** Resolves when the condition holds. It is checked after each join, event and log line. */
  until(condition: () => boolean): Promise<void>;
  /** Opens a connection to a machine. */
  dial(address: string, port: number): Promise<ByteStream>;
  /**
   * Connects to a machine's API. Omit the credentials for maintenance mode. It retries for a
   * minute, because a machine that has just changed its mode may not be listening yet.
   */
  connect(address: string, credentials?: TestCredentials): Promise<Channel>;
  /** A channel that is not connected yet; closed with the server. */
  channel(address: string, credentials?: TestCredentials): Channel;
  close(): Promise<void>;
}

/** The join token of {@linkcode startTestServer}. */
export const TEST_TOKEN = "lab-token";

/** The timeout of `TestServer.until`. */
const ARRIVAL_MS = 60_000;

const EVENTS_PORT = 8091;
const LOGS_PORT = 8092;

/** Starts the server on loopback. */
export async function startTestServer(): Promise<TestServer> {
  const key = generateKey();
  const device = await startDevice({
    privateKey: key.privateKey,
    port: 0,
    bindAddress: "127.0.0.1",
    address: SERVER_ADDRESS,
    log: silentLogger,
  });
  const arrived = createSignal();
  const joins: JoinRequest[] = [];
  const addresses = new Map<string, string>();
  const provision = startProvision(device, key, { joins, addresses, arrived });
  const sinks = await startSinks(device, addresses, arrived);
  const channels = new Set<Channel>();
  const openChannel = (address: string, credentials?: TestCredentials): Channel => {
    const channel = machineChannel(device, address, credentials);
    channels.add(channel);
    return channel;
  };
  return {
    kernelArgs: `siderolink.api=grpc://127.0.0.1:${provision.port}?jointoken=${TEST_TOKEN} ` +
      `talos.events.sink=[${SERVER_ADDRESS}]:${EVENTS_PORT} ` +
      `talos.logging.kernel=tcp://[${SERVER_ADDRESS}]:${LOGS_PORT}`,
    joins,
    events: sinks.events,
    kernelLines: sinks.kernelLines,
    device,
    addresses,
    get failEvents() {
      return sinks.control.failEvents;
    },
    set failEvents(value) {
      sinks.control.failEvents = value;
    },
    until: (condition) => arrived.until(condition, AbortSignal.timeout(ARRIVAL_MS)),
    dial: (address, port) => device.net.dial(address, port),
    channel: openChannel,
    connect: async (address, credentials) => {
      const channel = openChannel(address, credentials);
      await connected(channel);
      return channel;
    },
    close: async () => {
      for (const channel of channels) channel.close();
      await provision.close();
      await sinks.close();
      await device.close();
    },
  };
}

/** Admits machines with the right token. Only one of them can tunnel over gRPC. */
function startProvision(
  device: Device,
  key: KeyPair,
  { joins, addresses, arrived }: {
    readonly joins: JoinRequest[];
    readonly addresses: Map<string, string>;
    readonly arrived: Signal;
  },
): { readonly port: number; close(): Promise<void> } {
  const virtualEndpoint = `[${randomVirtualAddress()}]:${VIRTUAL_PORT}`;
  const join = async (request: JoinRequest): Promise<JoinReply> => {
    joins.push(request);
    arrived.fire();
    if (request.joinToken.reveal() !== TEST_TOKEN) {
      throw new CodedError("permissionDenied", "Join refused: wrong token");
    }
    const address = addresses.get(request.machineId) ?? randomNodeAddress();
    addresses.set(request.machineId, address);
    await device.peers.put(request.machineId, { publicKey: request.publicKey, allowedIp: address });
    return {
      serverEndpoints: [`127.0.0.1:${device.port}`],
      serverPublicKey: key.publicKey,
      serverAddress: SERVER_ADDRESS,
      nodeAddressPrefix: `${address}/64`,
      virtualEndpoint: request.overGrpc ? virtualEndpoint : "",
    };
  };
  const server = createRpcServer({
    log: silentLogger,
    services: [
      provisionService({ join }),
      wireguardOverGrpcService({
        packets: device.packets,
        isAllowed: (endpoint) => endpoint === virtualEndpoint,
      }),
    ],
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const running = server.serve(listener);
  return {
    port: listener.port,
    close: async () => {
      await server.drain(0);
      await running;
    },
  };
}

const CONNECT_MS = 60_000;

async function connected(channel: Channel): Promise<void> {
  const untilMs = Date.now() + CONNECT_MS;
  for (;;) {
    try {
      return await channel.connect();
    } catch (error) {
      if (Date.now() > untilMs) throw error;
      await systemClock.sleep(20);
    }
  }
}

async function startSinks(
  device: Device,
  addresses: ReadonlyMap<string, string>,
  arrived: Signal,
) {
  const events: MachineEvent[] = [];
  const kernelLines: string[] = [];
  const control = { failEvents: false };
  const eventServer = createRpcServer({
    log: silentLogger,
    services: [eventSinkService({
      publish: (_, event) => {
        if (control.failEvents) throw new CodedError("unavailable", "the sink is full");
        events.push(event);
        arrived.fire();
        return Promise.resolve();
      },
    })],
  });
  const eventListener = await device.net.listen(EVENTS_PORT);
  const logListener = await device.net.listen(LOGS_PORT);
  const running = Promise.all([
    eventServer.serve(eventListener),
    serveKernelLog(logListener, {
      clock: systemClock,
      log: silentLogger,
      port: {
        machineOf: (remote) => [...addresses].find(([, address]) => address === remote)?.[0],
        append: (_, lines) => {
          kernelLines.push(...lines);
          arrived.fire();
          return Promise.resolve();
        },
      },
    }),
  ]);
  return {
    events,
    kernelLines,
    control,
    close: async () => {
      logListener.close();
      await eventServer.drain(0);
      await running;
    },
  };
}

function machineChannel(
  device: Device,
  address: string,
  credentials: TestCredentials | undefined,
): Channel {
  return createChannel({
    authority: `[${address}]:50000`,
    scheme: "https",
    backoff: { initialMs: 20, maximumMs: 100 },
    dial: async (signal) => {
      const stream = await device.net.dial(address, 50000, { signal });
      return await wrapTlsClient(
        stream,
        credentials === undefined
          ? { insecure: true, verifyAddress: address }
          : { ...credentials, verifyAddress: address },
      );
    },
  });
}
