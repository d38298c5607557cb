// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { IdleConnections } from "./idle_connections.ts";

Deno.test("an idle connection is reused after 80 s, but closed before an API server's 90 s", () => {
  const outcomes = [80_000, 88_000].map((nowMs) => {
    let isClosed = false;
    const connection = {
      isReusable: true,
      send: () => Promise.reject(new Error("not used")),
      close: () => void (isClosed = true),
    };
    const connections = new IdleConnections();
    connections.put({ key: "a", connection, openedMs: 0, sinceMs: 0 });
    return { isReused: connections.take("a", nowMs) !== undefined, isClosed };
  });
  deepStrictEqual(outcomes, [
    { isReused: true, isClosed: false },
    { isReused: false, isClosed: true },
  ]);
});
