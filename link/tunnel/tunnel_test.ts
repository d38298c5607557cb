// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { wrapTlsClient, wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import { randomNodeAddress, SERVER_ADDRESS } from "../addresses.ts";
import { type Device, startDevice } from "../device/device.ts";
import { generateKey } from "../wireguard/keys.ts";
import { acceptOne, assertSame, echo, exchange, pattern, readAll } from "../testing.ts";
import { startTunnel, type Tunnel } from "./tunnel.ts";

interface Setup {
  readonly tunnel: Tunnel;
  readonly machine: Device;
  readonly machineAddress: string;
}

async function withTunnel(run: (setup: Setup) => Promise<void>): Promise<void> {
  const serverKey = generateKey();
  const machineKey = generateKey();
  const machineAddress = randomNodeAddress();
  const common = { port: 0, bindAddress: "127.0.0.1", log: silentLogger };
  const tunnel = await startTunnel({
    ...common,
    privateKey: serverKey.privateKey,
    address: SERVER_ADDRESS,
    mode: "user",
  });
  const machine = await startDevice({
    ...common,
    privateKey: machineKey.privateKey,
    address: machineAddress,
  });
  try {
    await tunnel.peers.put("m", { publicKey: machineKey.publicKey, allowedIp: machineAddress });
    await machine.peers.put("s", {
      publicKey: serverKey.publicKey,
      allowedIp: SERVER_ADDRESS,
      endpoint: `127.0.0.1:${tunnel.port}`,
      keepaliveSeconds: 25,
    });
    await run({ tunnel, machine, machineAddress });
  } finally {
    await machine.close();
    await tunnel.close();
  }
}

Deno.test("startTunnel() serves machines that dial", () =>
  withTunnel(async ({ tunnel, machine, machineAddress }) => {
    const listener = await tunnel.net.listen(8091);
    assert.equal(listener.port, 8091);
    const [{ stream, remoteAddress }, client] = await Promise.all([
      acceptOne(listener),
      machine.net.dial(SERVER_ADDRESS, 8091),
    ]);
    assert.equal(remoteAddress, machineAddress);
    const data = pattern(4 * 1024 * 1024);
    await Promise.all([echo(stream), exchange(client, data)]);
    client.close();
    stream.close();
    listener.close();
  }));

Deno.test("startTunnel() dials machines", () =>
  withTunnel(async ({ tunnel, machine, machineAddress }) => {
    const listener = await machine.net.listen(50_000);
    const [{ stream }, client] = await Promise.all([
      acceptOne(listener),
      tunnel.net.dial(machineAddress, 50_000),
    ]);
    const data = pattern(2 * 1024 * 1024);
    await Promise.all([echo(stream), exchange(client, data)]);
    const stats = (await tunnel.peers.stats()).get("m");
    assert.ok(stats !== undefined && stats.receivedBytes > data.length);
    client.close();
    stream.close();
    listener.close();
  }));

Deno.test("startTunnel() wakes the other thread for each short message", () =>
  withTunnel(async ({ tunnel, machine, machineAddress }) => {
    const listener = await machine.net.listen(50_000);
    const [{ stream }, client] = await Promise.all([
      acceptOne(listener),
      tunnel.net.dial(machineAddress, 50_000),
    ]);
    const echoing = echo(stream);
    const reply = new Uint8Array(1);
    for (let i = 0; i < 256; i++) {
      await client.write(Uint8Array.of(i));
      await client.read(reply);
      assert.equal(reply[0], i);
    }
    await Promise.all([client.closeWrite(), echoing]);
    client.close();
    stream.close();
    listener.close();
  }));

Deno.test("startTunnel() carries large TLS writes", () =>
  withTunnel(async ({ tunnel, machine, machineAddress }) => {
    const listener = await machine.net.listen(50_000);
    const [{ stream }, plain] = await Promise.all([
      acceptOne(listener),
      tunnel.net.dial(machineAddress, 50_000),
    ]);
    const certificate = await issue(await createAuthority(), "O=machine");
    const [server, client] = await Promise.all([
      wrapTlsServer(stream, certificate),
      wrapTlsClient(plain, { insecure: true }),
    ]);
    // A machine configuration of this size is one message, which TLS writes to the stream at once.
    const data = pattern(3 * 1024 * 1024);
    const writing = client.write(data).then(() => client.closeWrite());
    assertSame(await readAll(server), data);
    await writing;
    client.close();
    server.close();
    listener.close();
  }));

Deno.test("startTunnel() applies backpressure while the receiver does not read", () =>
  withTunnel(async ({ tunnel, machine }) => {
    const listener = await tunnel.net.listen(0);
    const [{ stream }, client] = await Promise.all([
      acceptOne(listener),
      machine.net.dial(SERVER_ADDRESS, listener.port),
    ]);
    const data = pattern(8 * 1024 * 1024);
    let written = 0;
    const writing = (async () => {
      while (written < data.length) written += await client.write(data.subarray(written));
      await client.closeWrite();
    })();
    // After these round trips to the worker thread, all data that can flow has flowed.
    for (let i = 0; i < 50; i++) await tunnel.peers.stats();
    assert.ok(written < data.length / 2, `${written} bytes were taken`);
    assertSame(await readAll(stream), data);
    await writing;
    client.close();
    stream.close();
    listener.close();
  }));

Deno.test("startTunnel() preserves the error codes of the device", () =>
  withTunnel(async ({ tunnel, machine, machineAddress }) => {
    await assert.rejects(
      tunnel.net.dial(randomNodeAddress(), 1),
      (error) => codeOf(error) === "unavailable",
    );
    const listener = await tunnel.net.listen(7000);
    await assert.rejects(tunnel.net.listen(7000), (error) => codeOf(error) === "alreadyExists");
    listener.close();
    await assert.rejects(
      tunnel.peers.put("x", { publicKey: "?", allowedIp: machineAddress }),
      (error) => codeOf(error) === "invalidArgument",
    );
    await machine.net.dial(SERVER_ADDRESS, 1).catch(() => {});
    const abort = new AbortController();
    await machine.close();
    const dialing = tunnel.net.dial(machineAddress, 1, { signal: abort.signal });
    abort.abort();
    await assert.rejects(dialing, (error) => codeOf(error) === "cancelled");
  }));

Deno.test("startTunnel() fails when the port is taken", () =>
  withTunnel(async ({ tunnel }) => {
    await assert.rejects(
      startTunnel({
        privateKey: generateKey().privateKey,
        address: SERVER_ADDRESS,
        port: tunnel.port,
        bindAddress: "127.0.0.1",
        mode: "user",
        log: silentLogger,
      }),
      (error) => codeOf(error) === "unavailable",
    );
  }));

Deno.test("Tunnel.close() ends streams and listeners", () =>
  withTunnel(async ({ tunnel, machine }) => {
    const listener = await tunnel.net.listen(0);
    const [{ stream }, client] = await Promise.all([
      acceptOne(listener),
      machine.net.dial(SERVER_ADDRESS, listener.port),
    ]);
    const next = listener[Symbol.asyncIterator]().next();
    const reading = stream.read(new Uint8Array(1));
    await Promise.all([
      tunnel.close(),
      assert.rejects(reading, (error) => codeOf(error) === "unavailable"),
    ]);
    assert.equal((await next).done, true);
    client.close();
  }));

Deno.test("startTunnel() explains why kernel mode cannot use a bind address", async () => {
  const options = {
    privateKey: generateKey().privateKey,
    address: SERVER_ADDRESS,
    port: 0,
    bindAddress: "127.0.0.1",
    log: silentLogger,
  };
  await assert.rejects(
    startTunnel({ ...options, mode: "kernel" }),
    (error) =>
      codeOf(error) === "invalidArgument" && /listens on all addresses/.test(String(error)),
  );
});
