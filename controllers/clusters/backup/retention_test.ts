// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { expiredBackups, type Retention } from "./retention.ts";

// 2 March 2026 is a Monday.
const TIMES = ["03-03T09", "03-03T08", "03-02T00", "03-01T23", "02-28T12", "01-05T12"];
const msOf = (time: string): number => Date.parse(`2026-${time}:00Z`);

function kept(rules: Partial<Retention>, good = "03-03T09"): string[] {
  const backups = TIMES.map((name) => ({ name, createdMs: msOf(name), sizeBytes: 1 }));
  const expired = expiredBackups(
    backups,
    { last: 0, daily: 0, weekly: 0, monthly: 0, ...rules },
    msOf(good),
  );
  return TIMES.filter((name) => !expired.includes(name));
}

Deno.test("expiredBackups() keeps the last of each period that has one", () => {
  deepStrictEqual(kept({ daily: 3 }), ["03-03T09", "03-02T00", "03-01T23"]);
  deepStrictEqual(kept({ weekly: 3 }), ["03-03T09", "03-01T23", "01-05T12"]);
  deepStrictEqual(kept({ last: 2, monthly: 2 }), ["03-03T09", "03-03T08", "02-28T12"]);
});

Deno.test("expiredBackups() keeps the verified backup, and deletes nothing if it is not listed", () => {
  deepStrictEqual(kept({}), ["03-03T09"]);
  deepStrictEqual(kept({ last: 1 }, "03-02T00"), TIMES.slice(0, 3));
  deepStrictEqual(kept({}, "03-04T00"), TIMES);
});

Deno.test("a backup from a clock that is ahead displaces no daily, weekly or monthly backup", () => {
  const backups = ["2030-01-01", "2027-03-01", "2027-02-01"].map((name) => ({
    name,
    createdMs: Date.parse(name),
    sizeBytes: 1,
  }));
  const retention = { last: 1, daily: 0, weekly: 0, monthly: 2 };
  const expired = (confirmed: string) =>
    expiredBackups(backups, retention, Date.parse("2030-01-01"), Date.parse(confirmed));
  deepStrictEqual(expired("2027-03-02"), []);
  deepStrictEqual(expired("2030-01-01"), ["2027-02-01"]);
});

Deno.test("a safety copy displaces no backup, and expires itself", () => {
  const backups = ["03-04T09", "03-03T09", "03-03T08", "03-02T09", "03-02T08"].map((name) => ({
    name,
    createdMs: msOf(name),
    sizeBytes: 1,
    isSafetyCopy: name === "03-03T09" || name === "03-02T09",
  }));
  const expired = (rules: Partial<Retention>) =>
    expiredBackups(
      backups,
      { last: 0, daily: 0, weekly: 0, monthly: 0, ...rules },
      msOf("03-04T09"),
    );
  deepStrictEqual(expired({ daily: 2 }), ["03-02T09", "03-02T08"]);
  deepStrictEqual(expired({ last: 2 }), ["03-02T09", "03-02T08"]);
});
