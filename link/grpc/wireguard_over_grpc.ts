// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server and client of WireGuard over gRPC, for machines whose network blocks outgoing UDP.
 * Each stream message is one WireGuard packet.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import { formatIp } from "../../lib/lang/ip.ts";
import {
  type PeerPacketSchema,
  WireGuardOverGRPCService,
} from "../../proto/gen/siderolink/link_pb.ts";
import { type Channel, createClient } from "../../lib/rpc/client.ts";
import { type CallContext, implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { isVirtualAddress, parseIpv6 } from "../addresses.ts";
import type { PacketStreams } from "./packet_streams.ts";
import { formatEndpoint, parseEndpoint } from "../udp/udp.ts";

type Packet = MessageInitShape<typeof PeerPacketSchema>;

/** The gRPC metadata key in which a machine sends its virtual endpoint, `[address]:port`. */
const ENDPOINT_KEY = "x-siderolink-ipv6-addr";
/**
 * The maximum number of queued packets per stream. The oldest are dropped, because newer ones are
 * more useful.
 */
const QUEUE_LIMIT = 256;
/** Larger messages are dropped: with our MTU they cannot be WireGuard packets. */
const MAX_PACKET_SIZE = 2048;
/** The delay before a replaced stream is ended. It doubles with each replacement. */
const REPLACED_DELAY = { initialMs: 5_000, maximumMs: 120_000 } as const;
/** The count of an endpoint's replacements is reset after this time without one. */
const REPLACED_MEMORY_MS = 600_000;

export interface OverGrpcOptions {
  readonly packets: PacketStreams;
  /** Whether an endpoint, `[address]:port` in canonical form, is assigned to a machine. */
  isAllowed(endpoint: string): boolean | Promise<boolean>;
  readonly clock?: Clock;
}

interface Replacements {
  count: number;
  lastMs: number;
}

/** The service that carries packets between machines and the device. */
export function wireguardOverGrpcService(options: OverGrpcOptions): Service {
  const { packets, clock = systemClock } = options;
  const replacements = new Map<string, Replacements>();

  /**
   * The backoff that stops two machines with the same endpoint from replacing each other's stream
   * in a tight loop.
   */
  const replacedDelayMs = (endpoint: string): number => {
    const nowMs = clock.nowMs();
    for (const [key, { lastMs }] of replacements) {
      if (nowMs - lastMs > REPLACED_MEMORY_MS) replacements.delete(key);
    }
    const entry = replacements.get(endpoint) ?? { count: 0, lastMs: nowMs };
    entry.count++;
    entry.lastMs = nowMs;
    replacements.set(endpoint, entry);
    // The first replacement is usually the same machine reconnecting, so it has no delay.
    return entry.count < 2 ? 0 : backoffMs(entry.count - 1, REPLACED_DELAY);
  };
  return implementService(WireGuardOverGRPCService, {
    createStream: async function* (requests, context) {
      const endpoint = readEndpoint(context);
      if (!await options.isAllowed(endpoint)) {
        throw new CodedError("permissionDenied", "peer not allowed");
      }
      const queue = new PacketQueue();
      const attached = packets.attach(endpoint, queue);
      // The task ends when the call ends.
      void receiveAll(requests, attached.receive, queue);
      const onAbort = (): void => queue.end(undefined);
      context.signal.addEventListener("abort", onAbort, { once: true });
      try {
        context.sendHeaders();
        yield* queue;
      } catch (error) {
        if (error instanceof CodedError && error.code === "aborted") {
          await clock.sleep(replacedDelayMs(endpoint), context.signal);
        }
        throw error;
      } finally {
        context.signal.removeEventListener("abort", onAbort);
        attached.detach();
      }
    },
  });
}

function readEndpoint({ metadata }: CallContext): string {
  const text = metadata.text(ENDPOINT_KEY);
  if (text === undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot open a WireGuard-over-gRPC stream: the header "${ENDPOINT_KEY}" is missing`,
    );
  }
  const endpoint = parseEndpoint(text);
  const address = parseIpv6(endpoint.hostname);
  if (address === undefined || !isVirtualAddress(address)) {
    throw new CodedError("permissionDenied", "peer not allowed");
  }
  return formatEndpoint({ hostname: formatIp(address), port: endpoint.port });
}

/** Receives packets until the client's stream ends, and then also ends the outgoing queue. */
async function receiveAll(
  requests: AsyncIterable<{ readonly Data: Uint8Array }>,
  receive: (packet: Uint8Array) => void,
  queue: PacketQueue,
): Promise<void> {
  try {
    for await (const { Data } of requests) if (Data.length <= MAX_PACKET_SIZE) receive(Data);
    queue.end(undefined);
  } catch {
    // A broken stream ends the call; the client is gone, so the error is dropped.
    queue.end(undefined);
  }
}

export interface OverGrpcClientOptions {
  readonly channel: Channel;
  readonly packets: PacketStreams;
  /** The virtual endpoint from the Provision response. */
  readonly endpoint: string;
  readonly signal: AbortSignal;
}

/**
 * The machine's side: relays packets between its device and the server until the stream ends.
 *
 * The device's peer for the server must be configured with the same endpoint.
 *
 * @throws CodedError of the call, for example `aborted` when another stream replaced this one.
 */
export async function runOverGrpc(options: OverGrpcClientOptions): Promise<void> {
  const { channel, packets, endpoint, signal } = options;
  const queue = new PacketQueue();
  const attached = packets.attach(endpoint, queue);
  const onAbort = (): void => queue.end(undefined);
  signal.addEventListener("abort", onAbort, { once: true });
  try {
    const client = createClient(WireGuardOverGRPCService, channel);
    const replies = client.createStream(queue, { metadata: { [ENDPOINT_KEY]: endpoint }, signal });
    for await (const { Data } of replies) attached.receive(Data);
  } finally {
    signal.removeEventListener("abort", onAbort);
    attached.detach();
    queue.end(undefined);
  }
}

/**
 * A bounded queue of a stream's outgoing packets. When it is full, the oldest packet is dropped.
 */
class PacketQueue implements AsyncIterable<Packet> {
  readonly #packets: Uint8Array[] = [];
  #wake = (): void => {};
  #isEnded = false;
  #reason: CodedError | undefined;

  send(packet: Uint8Array): void {
    if (this.#isEnded) return;
    if (this.#packets.length >= QUEUE_LIMIT) this.#packets.shift();
    this.#packets.push(packet);
    this.#wake();
  }

  end(reason: CodedError | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#reason = reason;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Packet> {
    while (true) {
      const Data = this.#packets.shift();
      if (Data !== undefined) yield { Data };
      else if (this.#reason !== undefined) throw this.#reason;
      else if (this.#isEnded) return;
      else await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }
}
