// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { problemFindings } from "./server.ts";

Deno.test("a cluster's alert leads with the server's fault, but not with the networks of others", () => {
  const state = createState({ store: openMemoryStore(), clock: virtualClock() }, []);
  const overdue = {
    ref: refOf(Cluster, "prod"),
    cluster: "prod",
    reason: RolloutReason.ProgressDeadlineExceeded("the upgrade", "30m", ""),
  };
  for (
    const reason of [
      ServerReason.SiteUnreachable("all machines in 192.0.2.0/24"),
      ServerReason.WireGuardUnreachable("machines in 192.0.2.0/24 reach", "50180"),
    ]
  ) {
    const problems = [{ ...overdue, causedBy: { reason } }];
    const [{ message = "" } = {}] = problemFindings({ state, rows: new Map(), problems, nowMs: 0 });
    doesNotMatch(message, /192\.0\.2/);
    match(message, new RegExp(`${reason.code}.*; the upgrade made no progress`));
  }
});
