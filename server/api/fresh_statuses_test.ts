// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import type { AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { withFreshStatuses } from "./fresh_statuses.ts";
import { ANYBODY } from "./testing.ts";

/** Creates a policy whose controllers are busy until a given time. */
function startPolicy(busyUntilMs: number) {
  const time = { nowMs: 1_000 };
  const policy = withFreshStatuses({ check: () => {} }, {
    isIdle: () => time.nowMs >= busyUntilMs,
    clock: {
      nowMs: () => time.nowMs,
      sleep: (ms) => {
        time.nowMs += ms;
        return Promise.resolve();
      },
    },
  });
  return {
    time,
    call: (verb: AccessVerb, target: typeof Cluster | typeof ConfigPatch) =>
      policy.check(verb, target, ANYBODY),
    settle: () => policy.settle?.(ClusterStatus.type),
  };
}

Deno.test("withFreshStatuses() delays a status read until a recent write is reconciled", async () => {
  const { time, call, settle } = startPolicy(1_400);
  strictEqual(settle(), undefined);
  call("get", Cluster);
  strictEqual(settle(), undefined);
  call("create", ConfigPatch);
  await settle();
  ok(time.nowMs >= 1_400 && time.nowMs < 1_500, `${time.nowMs}`);
});

Deno.test("withFreshStatuses() waits no longer than two seconds for busy controllers", async () => {
  const { time, call, settle } = startPolicy(Infinity);
  call("teardown", Cluster);
  await settle();
  strictEqual(time.nowMs, 3_000);
  strictEqual(settle(), undefined);
});
