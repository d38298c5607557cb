// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts sampling the usage of clusters and machines. @module */

import { systemClock } from "../../base/clock.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import type { ClusterWatches } from "../../kubernetes/cluster_watches.ts";
import type { OpenSessions } from "../../talos/session.ts";
import { UsageSampler } from "../sessions/usage/sampler.ts";
import { createUsageSources } from "../sessions/usage/sources.ts";
import { type Context, inBackground } from "./context.ts";

/** Samples in the background until the server stops. */
export function startUsageSampling(
  context: Context,
  state: StateCore,
  sessions: OpenSessions,
  watches: ClusterWatches,
): UsageSampler {
  const sources = createUsageSources(state, sessions, watches);
  const sampler = new UsageSampler(sources, systemClock, context.signal);
  inBackground(context, sampler.run());
  return sampler;
}
