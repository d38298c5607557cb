// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { failureLimitOf } from "./create.ts";
import { nextStep, type Progress } from "./next_step.ts";
import { nextDue } from "./timing.ts";

const START: Progress = {
  batchSize: 3,
  concurrency: 2,
  maxFailures: 2,
  pauseMs: 100,
  isCancelled: false,
  running: 0,
  succeeded: 0,
  failed: 0,
  cancelled: 0,
  firstOpen: 0,
  sinceBatchMs: null,
};

Deno.test("nextStep() keeps to the batch, the concurrency, the pause and the failure limit", () => {
  for (
    const [change, step] of [
      [{}, "start 2 3"],
      [{ running: 1, firstOpen: 2, failed: 1 }, "start 1 3"],
      [{ running: 2 }, "wait"],
      [{ firstOpen: 3, sinceBatchMs: 99 }, "wait"],
      [{ firstOpen: 3, sinceBatchMs: 100 }, "start 2 6"],
      [{ failed: 2 }, "stop"],
      [{ isCancelled: true }, "stop"],
      [{ firstOpen: null, succeeded: 1 }, "end succeeded"],
      [{ firstOpen: null, succeeded: 1, cancelled: 1 }, "end partial_failed"],
      [{ firstOpen: null }, "end failed"],
      [{ firstOpen: null, succeeded: 1, isCancelled: true }, "end cancelled"],
    ] as const
  ) {
    const next = nextStep({ ...START, ...change });
    assert.equal(next.kind === "stop" ? next.kind : Object.values(next).join(" "), step);
  }
});

Deno.test("nextDue() counts intervals from the last due time and passes over missed times", () => {
  const hourly = {
    schedule_kind: "interval",
    interval_seconds: 3600,
    cron_expr: null,
    time_zone: "UTC",
  } as const;
  const at = (time: string) => new Date(`2026-01-31T${time}Z`);
  assert.deepEqual(nextDue(hourly, at("01:10"), at("01:10")), at("02:10"));
  assert.deepEqual(nextDue(hourly, at("01:10"), at("07:30")), at("08:10"));
  const cron = { ...hourly, schedule_kind: "cron", cron_expr: "0 * * * *" } as const;
  assert.deepEqual(nextDue(cron, at("01:00"), at("01:00")), at("02:00"));
});

Deno.test("a job in batches stops at its first failure, unless it only checks or sets a limit", () => {
  const job = { kind: "command", target: { all: true }, batch: "2" } as const;
  const changes = [{}, { max_failures: "100%" }, { batch: undefined }, { dry_run: true }, {
    kind: "drift",
  }] as const;
  assert.deepEqual(changes.map((change) => failureLimitOf({ ...job, ...change }, 8)), [
    1,
    8,
    null,
    null,
    null,
  ]);
});
