// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_OPEN_WAIT,
} from "../../../resources/system/controller_wait.ts";
import { MINUTE, TestSite } from "./testing.ts";

Deno.test("an exceeded progress deadline is notified with the wait behind it", async () => {
  await using site = new TestSite();
  await site.cluster("a");
  await site.machine("m", { isControlPlane: true });
  await site.add();
  const wait = (code: string, severity: string, reason: string) =>
    site.put(ControllerWait, `${code}/a`, {
      itemId: "a",
      itemType: Cluster.type,
      code,
      severity,
      state: "waiting",
      reason,
    }, { labels: { [LABEL_ITEM_ID]: "a", [LABEL_OPEN_WAIT]: "" } });
  await wait("CARotationInProgress", "progress", "an upgrade must finish first");
  deepEqual(await site.titlesAfter(3 * MINUTE), []);
  await wait("ProgressDeadlineExceeded", "actionRequired", "no progress");
  deepEqual(await site.titlesAfter(3 * MINUTE), ["[warning] cluster a: action is required"]);
  const [subject] = site.received.at(-1)?.message.alerts[0]?.subjects ?? [];
  equal(subject?.message, "an upgrade must finish first; no progress");
});
