// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createDowntimeLog, type ProbeResults } from "./downtime.ts";

/** Replays one event per second: `.` success, `r` success at the retry, `x` failure, `|` collect. */
function replay(events: string): ProbeResults[] {
  const log = createDowntimeLog(0, 3000);
  return [...`${events}|`].flatMap((event, second) => {
    if (event === "." || event === "r") log.succeeded(second * 1000, event === "r");
    if (event === "x") log.failed(second * 1000, "HTTP 503");
    return event === "|" ? [log.collect(second * 1000)] : [];
  });
}

function outagesOf(events: string): string[][] {
  return replay(events).map(({ outages }) =>
    outages.map(({ start, durationMs, error }) =>
      `${start.getTime() / 1000}+${durationMs / 1000} ${error}`
    )
  );
}

Deno.test("a read that succeeds at its retry is counted, but is no outage", () => {
  deepStrictEqual(replay(".r..r."), [{ reads: 6, retried: 2, longestGapMs: 1000, outages: [] }]);
});

Deno.test("consecutive failed reads are one outage, which the next success ends", () => {
  deepStrictEqual(outagesOf(".xx..x."), [["1+2 HTTP 503", "5+1 HTTP 503"]]);
});

Deno.test("reads that hang are an outage once the gap exceeds the limit", () => {
  deepStrictEqual(outagesOf(".  .    r"), [["3+5 no answer"]]);
  strictEqual(replay(".  .")[0]?.longestGapMs, 3000);
});

Deno.test("an outage that spans two periods is split between them", () => {
  deepStrictEqual(outagesOf(".xxxx|xx."), [["0+5 HTTP 503"], ["5+3 HTTP 503"]]);
});
