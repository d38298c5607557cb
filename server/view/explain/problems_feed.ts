// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the open problems that a caller may read. @module */

import { isSameBytes } from "../../../lib/base/bytes.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { UpdateSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { encodeMessage } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { createFilteredView } from "../filtered_view.ts";
import type { Fleet, Lease } from "../fleet/table.ts";
import { type Feed, type Subscription, UpdateThrottle } from "../subscription.ts";
import { listOpenProblems } from "./open_problems.ts";
import { diagnose } from "./diagnosis.ts";
import { machineFinder } from "../fleet/row.ts";
import { ownerFinder } from "../remedies/owner.ts";
import { renderProblems } from "./render.ts";

const MAX_PROBLEMS = 200;
/** A wait becomes a fault with age. */
const EXPIRY_MS = 5_000;
/** Keeps a long list to about a tenth of the thread. */
const REST_MS_PER_SUSPECT = 0.3;

/** The open problems whose sources a caller may read, with their remedies. */
export async function explainOpenProblems(
  { authorizer, state }: { readonly authorizer: Authorizer; readonly state: StateView },
  lease: Lease,
  caller: Caller,
  nowMs: number,
): ReturnType<typeof diagnose> {
  const all = await listOpenProblems(state, lease, nowMs);
  const visible = createFilteredView(authorizer, state, caller);
  const findMachine = machineFinder(state, visible, nowMs);
  const reader = { ...visible, findMachine, findOwner: ownerFinder(state, visible, nowMs), nowMs };
  return await diagnose(reader, all.filter(({ source }) => visible.has(source)), MAX_PROBLEMS);
}

/** Authorizes the query, and returns its feed. */
export function problemsFeed(
  { authorizer, state, fleet }: { authorizer: Authorizer; state: StateView; fleet: Fleet },
  subscription: Subscription,
): Feed {
  const { caller, clock } = subscription;
  authorizer.allow(caller, "watch", ControllerWait);
  return async () => {
    const pacer = new UpdateThrottle();
    using lease = fleet({ wake: pacer.wake });
    let sent: Uint8Array = new Uint8Array();
    let expiry = new AbortController();
    await pacer.run(subscription, async () => {
      expiry.abort();
      const nowMs = clock.nowMs();
      const value = await explainOpenProblems({ authorizer, state }, lease, caller, nowMs);
      // The text has ages, which alone are no reason for an update.
      const content = encodeMessage(UpdateSchema, { content: { case: "explanation", value } });
      if (!isSameBytes(content, sent)) {
        sent = content;
        const text = renderProblems(value.obstacles, nowMs);
        await subscription.send({ case: "explanation", value: { ...value, text } });
      }
      const { machines, waits } = lease.suspects;
      const { signal } = expiry = new AbortController();
      if (waits.size > 0) {
        void clock.sleep(EXPIRY_MS, signal).then(() => signal.aborted || pacer.wake());
      }
      return REST_MS_PER_SUSPECT * (machines.size + waits.size);
    }).finally(() => expiry.abort());
  };
}
