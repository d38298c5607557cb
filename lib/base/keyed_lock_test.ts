// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { createKeyedLock } from "./keyed_lock.ts";

Deno.test("a keyed lock runs the jobs of a key in order, also after a failure", async () => {
  const withLock = createKeyedLock();
  const started: string[] = [];
  const run = (key: string, name: string) =>
    withLock(key, () => Promise.resolve(started.push(name)));
  const holder = Promise.withResolvers<void>();
  const first = withLock("a", () => holder.promise);
  const queued = [run("a", "second"), run("a", "third")];
  await run("b", "other key");
  deepStrictEqual(started, ["other key"]);
  holder.reject(new Error("failed"));
  await Promise.all([rejects(first, /failed/), ...queued]);
  deepStrictEqual(started, ["other key", "second", "third"]);
});
