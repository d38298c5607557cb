// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { withoutWindow } from "./windows.ts";

const DAILY = { cron: "@daily", duration: "1h", timeZone: "" };
const SATURDAY = { cron: "0 2 * * sat", duration: "4h", timeZone: "" };

Deno.test("only the window with the named schedule is removed, however it is spelled", () => {
  deepStrictEqual(withoutWindow("prod", [DAILY, SATURDAY], " 0  2 * * SAT"), [DAILY]);
  const copy = { cron: "0 2 * * Sat", duration: "240m", timeZone: "utc" };
  deepStrictEqual(withoutWindow("prod", [SATURDAY, DAILY, copy], SATURDAY.cron), [DAILY]);
  throws(() => withoutWindow("prod", [DAILY], "@weekly"), /the cluster has "@daily"/);
});

Deno.test("a schedule that different windows share is refused, with the way to choose", () => {
  throws(
    () => withoutWindow("prod", [SATURDAY, { ...SATURDAY, timeZone: "Asia/Tokyo" }], SATURDAY.cron),
    /in UTC for 4h, in Asia\/Tokyo for 4h.*batuta ctl edit clustermaintenance prod/,
  );
  throws(
    () => withoutWindow("prod", [DAILY, { ...DAILY, duration: "2h" }], "@daily"),
    /in UTC for 1h, in UTC for 2h/,
  );
});
