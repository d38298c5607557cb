// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, rejects, strictEqual } from "node:assert/strict";
import { nextTimerTick } from "../../base/tick.ts";
import type { ByteStream } from "./stream.ts";
import { dialTcp } from "./tcp.ts";
import { createAuthority, issue } from "./testing_certificates.ts";
import { wrapTlsClient } from "./tls.ts";
import { type AcceptOptions, listenTls } from "./tls_listener.ts";
import { writeAll } from "./write_all.ts";

const hostname = "127.0.0.1";
const MIB = 1024 * 1024;

async function listen(cleanup: DisposableStack, options: AcceptOptions = {}) {
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const keep = <T extends { close(): void }>(open: T): T => cleanup.adopt(open, () => open.close());
  const authority = await createAuthority();
  const files = { certFile: `${folder}/crt`, keyFile: `${folder}/key` };
  const { cert, key } = await issue(authority, "O=server");
  Deno.writeTextFileSync(files.certFile, cert);
  Deno.writeTextFileSync(files.keyFile, key);
  const listener = keep(listenTls({ hostname, port: 0, ...files, ...options }));
  const connect = async () => {
    const tcp = keep(await dialTcp({ hostname, port: listener.port }));
    const client = keep(await wrapTlsClient(tcp, { ca: authority.cert, verifyAddress: hostname }));
    const { value } = await listener[Symbol.asyncIterator]().next();
    strictEqual(value.remoteAddress, hostname);
    return { tcp, client, server: keep<ByteStream>(value.stream) };
  };
  return { connect, listener, keep };
}

/** Reads until the stream ends or breaks, and returns the number of bytes. */
async function drain(stream: ByteStream): Promise<number> {
  const buffer = new Uint8Array(65_536);
  for (let total = 0;;) {
    const count = await stream.read(buffer).catch(() => null);
    if (count === null) return total;
    total += count;
  }
}

Deno.test("a TLS connection ends if its peer goes on after a damaged record or its own end", async () => {
  using cleanup = new DisposableStack();
  const { connect } = await listen(cleanup);
  for (const hasEnded of [false, true]) {
    const { tcp, client, server } = await connect();
    tcp.closeWrite = () => Promise.resolve();
    if (hasEnded) await client.closeWrite();
    const reading = drain(server);
    await rejects(writeAll(tcp, new Uint8Array(64 * MIB).fill(65)));
    strictEqual(await reading, 0);
  }
});

Deno.test("a TLS connection applies backpressure both ways, and loses nothing at the end", async () => {
  using cleanup = new DisposableStack();
  const { connect } = await listen(cleanup);
  for (const isUpload of [true, false]) {
    const { client, server } = await connect();
    const [from, to] = isUpload ? [client, server] : [server, client];
    let [sent, limit] = [0, 128 * MIB];
    const sending = (async () => {
      for (; sent < limit; sent += MIB) await writeAll(from, new Uint8Array(MIB));
      await from.closeWrite();
    })();
    for (let before = -1; before < sent;) {
      before = sent;
      for (let tick = 0; tick < 100; tick++) await nextTimerTick();
    }
    ok(sent < limit, `everything was buffered (upload: ${isUpload})`);
    limit = 0;
    strictEqual(await drain(to), sent);
    await sending;
    await writeAll(to, new Uint8Array(5));
    await to.closeWrite();
    strictEqual(await drain(from), 5);
  }
});

Deno.test("a TLS listener takes HTTP/2 without TLS only while that is allowed", async () => {
  using cleanup = new DisposableStack();
  let isAllowed = false;
  const { connect, listener, keep } = await listen(cleanup, { allowsPlaintext: () => isAllowed });
  const preface = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  const sendPreface = async (): Promise<ByteStream> => {
    const tcp = keep(await dialTcp({ hostname, port: listener.port }));
    await writeAll(tcp, preface);
    await tcp.closeWrite();
    return tcp;
  };
  await drain(await sendPreface());
  isAllowed = true;
  // The refused connection would come first.
  const { client, server } = await connect();
  await writeAll(client, new Uint8Array(3));
  await client.closeWrite();
  strictEqual(await drain(server), 3);
  await sendPreface();
  const { value } = await listener[Symbol.asyncIterator]().next();
  strictEqual(await drain(keep<ByteStream>(value.stream)), preface.length);
});
