// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import { ANONYMOUS } from "../permissions/principal.ts";
import type { AuditEvent } from "./event.ts";
import { AuditLog } from "./log.ts";
import { type AuditQuery, followLog, followStart, searchLog } from "./read.ts";
import { recordOf } from "./record.ts";

const { signal } = new AbortController();
const EVENT: AuditEvent = {
  type: "create",
  timeMs: 5_000,
  principal: ANONYMOUS,
  address: "192.0.2.1",
  userAgent: "test",
};

function startFixture() {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/audit.sqlite`;
  const time = { nowMs: 5_000 };
  const open = () =>
    new AuditLog({
      path,
      retentionMs: 10_000,
      maximumBytes: 1 << 20,
      clock: { ...systemClock, nowMs: () => time.nowMs },
      log: silentLogger,
      count: () => {},
    });
  return {
    path,
    time,
    log: open(),
    reopen(): void {
      this.log.close();
      this.log = open();
    },
    ids(query: AuditQuery = {}): Promise<number[]> {
      return Array.fromAsync(searchLog(this.log, query, signal), ({ id }) => id);
    },
    [Symbol.dispose](): void {
      this.log.close();
      Deno.removeSync(directory, { recursive: true });
    },
  };
}

Deno.test("searchLog() filters and orders across pages, also after the clock was set back", async () => {
  using fixture = startFixture();
  const all = Array.from({ length: 1_201 }, (_, at) => at + 1);
  for (const id of all) {
    fixture.log.write({
      ...EVENT,
      type: "k8s_access",
      timeMs: id % 1_000,
      cluster: `c${id % 3}`,
      resourceId: id === 7 ? `Узел "1" 5%'` : "",
    });
  }
  deepStrictEqual(await fixture.ids(), all);
  deepStrictEqual(await fixture.ids({ isDescending: true }), all.toReversed());
  deepStrictEqual(await fixture.ids({ fromMs: 10, untilMs: 12 }), [10, 11, 1_010, 1_011]);
  deepStrictEqual(
    await fixture.ids({ cluster: "c1", actor: "Anonymous" }),
    all.filter((id) => id % 3 === 1),
  );
  deepStrictEqual(await fixture.ids({ orderBy: "cluster" }), all.toSorted((a, b) => a % 3 - b % 3));
  deepStrictEqual(await fixture.ids({ search: `узел "1" 5%'` }), [7]);
  deepStrictEqual(await fixture.ids({ type: "create" }), []);
  deepStrictEqual(await fixture.ids({ address: "192.0.2.1" }), all);
  deepStrictEqual(await fixture.ids({ address: "192.0.2" }), []);
});

Deno.test("old events are deleted, and their IDs are not reused after a restart", async () => {
  using fixture = startFixture();
  for (const timeMs of [1_000, 2_000, 3_000]) fixture.log.write({ ...EVENT, timeMs });
  fixture.time.nowMs = 12_000;
  await fixture.log.maintain();
  deepStrictEqual(await fixture.ids(), [2, 3]);
  fixture.time.nowMs = 20_000;
  await fixture.log.maintain();
  fixture.reopen();
  fixture.log.write(EVENT);
  deepStrictEqual(await fixture.ids(), [4]);
  await rejects(
    followStart(fixture.log, { fromId: 3, fromMs: 0 }, signal),
    /oldest retained event is 4/,
  );
  await rejects(followStart(fixture.log, { fromId: 6, fromMs: 0 }, signal), /newest event is 4/);
});

Deno.test("the file shrinks to its limit, and a follower that falls behind gets an error", async () => {
  using fixture = startFixture();
  fixture.log.write(EVENT);
  const follower = followLog(fixture.log, 1, signal);
  strictEqual((await follower.next()).value.id, 1);
  for (let at = 0; at < 2_000; at++) {
    fixture.log.write({ ...EVENT, type: "k8s_access", userAgent: "x".repeat(1_000) });
  }
  await fixture.log.maintain();
  await rejects(follower.next(), { code: "outOfRange" });
  fixture.reopen();
  const { size, mode } = Deno.statSync(fixture.path);
  ok(size <= 1 << 20 && size > 900_000, `${size} bytes`);
  strictEqual((mode ?? 0) & 0o777, 0o600);
  strictEqual((await fixture.ids()).at(-1), 2_001);
});

Deno.test("events are buffered while the file is unwritable, and lost events are counted", async () => {
  using fixture = startFixture();
  const other = new DatabaseSync(fixture.path);
  other.exec("BEGIN EXCLUSIVE");
  for (let at = 0; at < 5_000; at++) fixture.log.write({ ...EVENT, userAgent: "x".repeat(2_000) });
  other.close();
  const [gap] = await Array.fromAsync(searchLog(fixture.log, { type: "audit_log_gap" }, signal));
  ok(gap);
  strictEqual(gap.id - 1 + JSON.parse(gap.line).event_data.lost_events, 5_000);
});

Deno.test("recordOf() gives one bounded line without secrets", () => {
  const { line } = recordOf({
    ...EVENT,
    resourceType: JoinToken.type,
    resourceId: "hush-1",
    userAgent: "a\n".repeat(100_000),
    details: {
      reason: 'not "hush-1"',
      spec: { tokenId: "hush-2", args: ["x?jointoken=hush-3"], size: 1n },
      session: "mine",
    },
  });
  doesNotMatch(line, /hush|\n|mine/);
  match(line, new RegExp(`"resource_id":"${tokenFingerprint("hush-1")}"`));
  ok(line.length < 4_000);
});

Deno.test("refusals do not evict change events, and dropped refusals are counted", async () => {
  for (const principal of [undefined, ANONYMOUS]) {
    using fixture = startFixture();
    const { log, time } = fixture;
    const refusal = { ...EVENT, type: "refusal", principal, userAgent: "x".repeat(2_000) } as const;
    log.write(EVENT);
    for (let at = 0; at < 3_000; at++) log.write({ ...refusal, address: `2001:db8::${at}` });
    await log.maintain();
    deepStrictEqual(await fixture.ids({ type: "create" }), [1]);
    const { length: kept } = await fixture.ids({ type: "refusal" });
    time.nowMs += 60_000;
    log.write(refusal);
    deepStrictEqual(await fixture.ids({ search: `"refusals_left_out":${3_000 - kept},` }), [
      kept + 2,
    ]);
  }
});
