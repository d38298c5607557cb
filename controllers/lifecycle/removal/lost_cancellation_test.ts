// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { messageOf } from "../../../lib/base/reason.ts";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { PendingRemoval } from "../../../resources/kubernetes/pending_removal.ts";
import type { MachineNode } from "../../rollout/disruption/machine_node.ts";
import { findLostCancellation } from "./lost_cancellation.ts";

Deno.test("a dead API holds only a removal from before the server's start", async () => {
  const check = (startedMs: bigint) =>
    findLostCancellation(
      fakeResource(PendingRemoval, "m", { startedMs }),
      { name: "node" } as MachineNode,
      {
        kubernetes: { listNodes: () => Promise.reject(new CodedError("unavailable", "no answer")) },
        signal: new AbortController().signal,
        nowMs: 3_000,
        listening: listeningFrom(2_000),
      },
    );
  match(messageOf(await check(1_000n)), /no answer.*request it again/);
  strictEqual(await check(2_500n), undefined);
});
