// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams why resources have not reached their desired state. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ExplainQuery } from "../../../proto/gen/batuta/view_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { derivedFeed } from "../derived_feed.ts";
import type { DeclinedSource } from "./declined.ts";
import { createReader, Explainer } from "./explain.ts";
import { diagnose } from "./diagnosis.ts";
import type { Cause } from "./explanation.ts";
import { causesOf } from "./problems.ts";
import { renderExplanation } from "./render.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { Feed, Subscription } from "../subscription.ts";
import { createFilteredView, readRef } from "../filtered_view.ts";

const MAX_REFS = 10_000;
const MAX_PROBLEMS = 50;
/** A wait becomes a fault with age. */
const EXPIRY_MS = 10_000;

/** Validates and authorizes an explain query, and returns its feed. */
export function explanationFeed(
  { authorizer, state, runtime }: {
    readonly authorizer: Authorizer;
    readonly state: StateCore;
    readonly runtime: DeclinedSource;
  },
  query: ExplainQuery,
  subscription: Subscription,
): Feed {
  const { caller, clock } = subscription;
  if (query.refs.length > MAX_REFS) {
    throw new CodedError(
      "invalidArgument",
      `Cannot explain the status of ${query.refs.length} resources at once: the limit is ${MAX_REFS}`,
    );
  }
  const refs = query.refs.map(readRef);
  authorizer.allow(caller, "watch", ControllerWait);
  // "No pending operations" would be a wrong answer about a resource that the caller may not read.
  // A type that nobody may read is explained by its sources.
  const isInternal = CATALOGUE.find(({ type }) => type === refs[0]?.type)?.access === "hidden";
  if (refs.length === 1 && refs[0] && !isInternal) authorizer.allow(caller, "watch", refs[0]);
  return derivedFeed(state, subscription, async (state) => {
    const nowMs = clock.nowMs();
    const visible = createFilteredView(authorizer, state, caller);
    const reader = createReader(state, visible, runtime, nowMs);
    const { trees, omitted } = await new Explainer(reader).explainAll(refs);
    const causes: Cause[][] = [];
    for (const tree of trees) {
      await longLoops.pause();
      causes.push(causesOf(tree));
    }
    const { obstacles } = await diagnose(reader, causes.flat(), MAX_PROBLEMS);
    const text = trees.length === 0
      ? ""
      : renderExplanation(obstacles, nowMs, query.isBrief ? [] : trees);
    return {
      content: { case: "explanation", value: { obstacles, text, omitted } },
      expiresInMs: obstacles.length > 0 ? EXPIRY_MS : undefined,
    };
  });
}
