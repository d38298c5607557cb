// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { Announcements } from "./announcement_feed.ts";

Deno.test("a burst of announcements is one update, and another topic is none", async () => {
  const [clock, stop, announcements] = [virtualClock(), new AbortController(), new Announcements()];
  const sent: unknown[] = [];
  const running = announcements.feedOf("events/a", {
    caller: {} as Caller,
    signal: stop.signal,
    clock,
    send: (content) => Promise.resolve(void sent.push("value" in content && content.value)),
  })();
  for (const topics of [["events/b", "bundles"], ["events/a", "events/a"], []] as const) {
    for (const topic of topics) announcements.announce(topic);
    await clock.pass(10_000);
  }
  deepStrictEqual(sent, [1n, true, 2n]);
  stop.abort();
  await running;
});
