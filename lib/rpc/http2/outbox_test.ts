// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { nextTick } from "../../base/tick.ts";
import { Outbox } from "./outbox.ts";
import type { ByteStream } from "../stream/stream.ts";

/** An outbox whose writes are recorded and complete immediately. */
function recording(): { readonly outbox: Outbox; readonly writes: string[] } {
  const writes: string[] = [];
  const stream: ByteStream = {
    read: () => Promise.resolve(null),
    write: (bytes) => {
      writes.push(new TextDecoder().decode(bytes));
      return Promise.resolve(bytes.length);
    },
    closeWrite: () => Promise.resolve(),
    close: () => {},
  };
  return { outbox: new Outbox(stream, { onWritten: () => {}, onWriteFailed: () => {} }), writes };
}

function put(outbox: Outbox, text: string): number {
  const bytes = new TextEncoder().encode(text);
  const at = outbox.reserve(bytes.length);
  outbox.buffer.set(bytes, at);
  return at + bytes.length;
}

Deno.test("commits of the same tick are sent in one write", async () => {
  const { outbox, writes } = recording();
  outbox.commit(put(outbox, "one "));
  outbox.commit(put(outbox, "two"));
  await nextTick();
  deepStrictEqual(writes, ["one two"]);
});

Deno.test("commitLazily() shares its write with later commits of the same tick", async () => {
  const { outbox, writes } = recording();
  outbox.cork();
  outbox.commitLazily(put(outbox, "answer, "));
  outbox.uncork();
  // Simulates another connection, read in the same tick, whose request causes an event here.
  queueMicrotask(() => outbox.commit(put(outbox, "event")));
  await nextTick();
  deepStrictEqual(writes, ["answer, event"]);
});

Deno.test("commitLazily() writes in the same tick even if nothing else is committed", async () => {
  const { outbox, writes } = recording();
  outbox.commitLazily(put(outbox, "answer"));
  await nextTick();
  deepStrictEqual(writes, ["answer"]);
});

Deno.test("commitLazily() does not delay a normal commit", () => {
  const { outbox, writes } = recording();
  outbox.cork();
  outbox.commit(put(outbox, "reply "));
  outbox.commitLazily(put(outbox, "answer"));
  outbox.uncork();
  deepStrictEqual(writes, ["reply answer"]);
});
