// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { limitConcurrency } from "./concurrency_limit.ts";
import { nextTick } from "./tick.ts";

Deno.test("limitConcurrency() starts waiting tasks in order, also after a failure", async () => {
  const limited = limitConcurrency(2);
  const started: string[] = [];
  const start = (name: string) => {
    const end = Promise.withResolvers<string>();
    return { ...end, result: limited(() => (started.push(name), end.promise)) };
  };
  const [a, b, c, d] = [start("a"), start("b"), start("c"), start("d")];
  await nextTick();
  deepStrictEqual(started, ["a", "b"]);
  b.reject(new Error("failed"));
  await rejects(b.result, /failed/);
  const e = start("e");
  await nextTick();
  deepStrictEqual(started, ["a", "b", "c"]);
  for (const task of [a, c, d, e]) task.resolve("done");
  strictEqual(await e.result, "done");
  start("f");
  start("g");
  deepStrictEqual(started, ["a", "b", "c", "d", "e", "f", "g"]);
});

Deno.test("limitConcurrency() lets other work run between tasks that never wait", async () => {
  const limited = limitConcurrency(2);
  let done = 0;
  const doneAtTick = nextTick().then(() => done);
  await Promise.all(Array.from({ length: 10 }, () => limited(() => Promise.resolve(++done))));
  deepStrictEqual([await doneAtTick, done], [2, 10]);
});
