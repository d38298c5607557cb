// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { pattern } from "../testing.ts";
import { MessageRing, ringMemory, type StreamMessage } from "./message_ring.ts";
import { ChannelReceiver, createChannelSender } from "./thread_channel.ts";

type Message = StreamMessage | { readonly kind: "end"; readonly stream: number };

/** Both ends of a channel in one thread. The test decides when a posted batch arrives. */
function channel() {
  const memory = ringMemory();
  const posted: Message[][] = [];
  const received: Message[] = [];
  const receiver = new ChannelReceiver<Message>(memory, (message) => received.push(message));
  const send = createChannelSender<Message>({
    memory,
    post: (batch, transfer) => posted.push(structuredClone(batch, { transfer })),
    defer: queueMicrotask,
  });
  return { posted, received, receiver, send, [Symbol.dispose]: () => receiver.close() };
}

Deno.test("short data and credit arrive without being posted", async () => {
  using ends = channel();
  const messages: Message[] = [
    { kind: "data", stream: 1, bytes: pattern(100) },
    { kind: "credit", stream: 2 ** 32 - 1, bytes: 131_072 },
  ];
  for (const message of messages) ends.send(message, []);
  while (ends.received.length < 2) await nextTick();
  assert.deepEqual(ends.received, messages);
  assert.deepEqual(ends.posted, []);
});

Deno.test(`messages keep their order, however late batches arrive (BATUTA_SEED=${SEED})`, async () => {
  using ends = channel();
  const random = seededRandom(SEED);
  const source = pattern(60_000);
  const sent: Message[] = [];
  for (let stream = 0; stream < 1500; stream++) {
    const choice = random();
    const bytes = source.slice(stream, stream + 1 + 50_000 * random() ** 3);
    const message: Message = choice < 0.1
      ? { kind: "end", stream }
      : choice < 0.3
      ? { kind: "credit", stream, bytes: stream }
      : { kind: "data", stream, bytes };
    sent.push(structuredClone(message));
    ends.send(message, message.kind === "data" ? [bytes.buffer] : []);
    // In the middle third nothing is read, so the ring fills up.
    if (stream >= 500 && stream < 1000) continue;
    if (random() < 0.2) await nextTick();
    if (random() < 0.3) ends.receiver.receive(ends.posted.shift() ?? []);
  }
  while (ends.received.length < sent.length) {
    await nextTick();
    for (const batch of ends.posted.splice(0)) ends.receiver.receive(batch);
  }
  assert.deepEqual(ends.received, sent);
});

Deno.test("a closed receiver handles nothing", () => {
  using ends = channel();
  ends.send({ kind: "credit", stream: 1, bytes: 1 }, []);
  ends.receiver.close();
  ends.receiver.receive([{ kind: "end", stream: 1 }]);
  assert.deepEqual(ends.received, []);
});

Deno.test("a ring keeps working when its counters wrap around", () => {
  for (const start of [2 ** 31 - 4096, -4096]) {
    const memory = ringMemory();
    new Int32Array(memory).fill(start, -2);
    const ring = new MessageRing(memory);
    const message: StreamMessage = { kind: "data", stream: 1, bytes: pattern(3000) };
    for (let round = 0; round < 2; round++) {
      let count = 0;
      while (ring.write(message, 0)) count++;
      assert.ok(count > 80 && count < 90, `${count} messages fit`);
      for (; count > 0; count--) assert.deepEqual(ring.read(ring.end, 0), message);
      assert.equal(ring.read(ring.end, 0), undefined);
    }
  }
});
