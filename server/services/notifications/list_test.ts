// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, match } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { NotificationSilence } from "../../../resources/notifications/notifications.ts";
import { MINUTE, TestSite } from "./testing.ts";

Deno.test("a problem is listed as silenced once every target has a silence for it", async () => {
  await using site = new TestSite();
  await site.machine("m", { connected: false });
  const isSilenced = async () => (await site.listProblems()).map(({ isSilenced }) => isSilenced);
  deepEqual(await isSilenced(), [false]);
  for (const target of ["ops", "chat"]) {
    await site.add(target);
    deepEqual(await isSilenced(), [false]);
    await site.put(NotificationSilence, target, { target, duration: "1h" });
    deepEqual(await isSilenced(), [true]);
  }
});

Deno.test("the wait of a failing target, which doctor shows, has the target's name", async () => {
  await using site = new TestSite();
  site.onAttempt = () => {
    throw new CodedError("unavailable", "HTTP 503");
  };
  await site.add("on-call");
  await site.machine("m", { connected: false });
  await site.pass(4 * MINUTE);
  const reasons = site.waits.map(({ reason }) => reason);
  match(reasons.join("\n"), /^notification target "on-call": .*HTTP 503/m);
});
