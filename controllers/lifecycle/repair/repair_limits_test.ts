// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { findOutage } from "./repair_limits.ts";

Deno.test("an alarm of etcd is an outage, in which no machine is repaired", () => {
  const facts = { members: [], current: { cases: [], events: [] }, hold: undefined };
  match(findOutage({ ...facts, hasEtcdAlarm: true, nowMs: 0 }) ?? "", /alarm/);
});
