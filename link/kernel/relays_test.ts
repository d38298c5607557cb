// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { type CodedError, codeOf } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import {
  randomNodeAddress,
  randomVirtualAddress,
  SERVER_ADDRESS,
  VIRTUAL_PORT,
} from "../addresses.ts";
import { type Device, startDevice } from "../device/device.ts";
import { generateKey } from "../wireguard/keys.ts";
import type { AttachedStream, PacketSink } from "../grpc/packet_streams.ts";
import { acceptOne, echo, exchange, pattern } from "../testing.ts";
import { bindUdp, formatEndpoint, parseEndpoint } from "../udp/udp.ts";
import { createRelays } from "./relays.ts";

const NAME = `[${randomVirtualAddress()}]:${VIRTUAL_PORT}`;
const SINK: PacketSink = { send: () => {}, end: () => {} };

/** Connects a machine's device to the relays, as a gRPC stream would. */
function connect(relays: ReturnType<typeof createRelays>, machine: Device): () => void {
  const ends: { server?: AttachedStream; machine?: AttachedStream } = {};
  ends.server = relays.attach(NAME, {
    send: (packet) => ends.machine?.receive(packet),
    end: () => {},
  });
  ends.machine = machine.packets.attach(NAME, {
    send: (packet) => ends.server?.receive(packet),
    end: () => {},
  });
  return () => {
    ends.server?.detach();
    ends.machine?.detach();
  };
}

Deno.test("Relays carry a peer that a UDP device knows only by a loopback endpoint", async () => {
  const [serverKey, machineKey] = [generateKey(), generateKey()];
  const address = randomNodeAddress();
  const common = { port: 0, bindAddress: "127.0.0.1", log: silentLogger };
  // A user-space device stands in for kernel WireGuard: both are reached through a UDP port.
  const server = await startDevice({ ...common, ...serverKey, address: SERVER_ADDRESS });
  const machine = await startDevice({ ...common, ...machineKey, address });
  const relays = createRelays(server.port);
  const told = relays.hold(parseEndpoint(NAME));
  await server.peers.put("m", {
    publicKey: machineKey.publicKey,
    allowedIp: address,
    endpoint: formatEndpoint(told),
  });
  await machine.peers.put("s", {
    publicKey: serverKey.publicKey,
    allowedIp: SERVER_ADDRESS,
    endpoint: NAME,
  });
  const listener = await machine.net.listen(50_000);
  for (let round = 0; round < 2; round++) {
    const disconnect = connect(relays, machine);
    const [client, { stream }] = await Promise.all([
      server.net.dial(address, 50_000),
      acceptOne(listener),
    ]);
    const data = pattern(1024 * 1024);
    await Promise.all([echo(stream), exchange(client, data)]);
    client.close();
    stream.close();
    const endpoint = (await server.peers.stats()).get("m")?.endpoint ?? "";
    // The endpoint survives a reconnect of the stream, because the peer holds a reference to the
    // relay.
    assert.equal(endpoint, formatEndpoint(told));
    assert.equal(formatEndpoint(relays.nameOf(parseEndpoint(endpoint))), NAME);
    disconnect();
  }
  listener.close();
  relays.close();
  await machine.close();
  await server.close();
});

Deno.test("Relays end a stream that is replaced, and all when they are closed", () => {
  const relays = createRelays(1);
  const ends: (string | undefined)[] = [];
  const end = (error: CodedError): void => void ends.push(codeOf(error));
  const first = relays.attach(NAME, { send: () => {}, end });
  relays.attach(NAME, { send: () => {}, end });
  assert.deepEqual(ends, ["aborted"]);
  first.detach();
  first.detach();
  relays.close();
  assert.deepEqual(ends, ["aborted", "unavailable"]);
});

/** Waits until a port is free and can be bound. */
async function untilBound(port: number): Promise<void> {
  const deadline = Date.now() + 60_000;
  while (true) {
    try {
      return bindUdp("127.0.0.1", port).close();
    } catch (error) {
      assert.ok(Date.now() < deadline, String(error));
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

Deno.test("Relays close a socket when its last reference is released", async () => {
  const relays = createRelays(1);
  const name = parseEndpoint(NAME);
  const told = relays.hold(name);
  const attached = relays.attach(NAME, SINK);
  relays.release(name);
  assert.deepEqual(relays.nameOf(told), name);
  assert.deepEqual(relays.hold(name), told);
  attached.detach();
  relays.release(name);
  assert.deepEqual(relays.nameOf(told), told);
  await untilBound(told.port);
  // An ordinary UDP endpoint is unchanged.
  const plain = parseEndpoint("192.0.2.7:50180");
  assert.deepEqual(relays.hold(plain), plain);
  relays.release(plain);
  relays.close();
});

Deno.test("Relays ignore packets from other loopback ports", async () => {
  const kernel = bindUdp("127.0.0.1", 0);
  const untrusted = bindUdp("127.0.0.1", 0);
  const relays = createRelays(kernel.port);
  const told = relays.hold(parseEndpoint(NAME));
  const seen = Promise.withResolvers<Uint8Array>();
  relays.attach(NAME, { send: seen.resolve, end: () => {} });
  // The untrusted packet is sent first, so it would also arrive first.
  untrusted.send(Uint8Array.of(1), told);
  kernel.send(Uint8Array.of(2), told);
  assert.deepEqual(await seen.promise, Uint8Array.of(2));
  relays.close();
  kernel.close();
  untrusted.close();
});
