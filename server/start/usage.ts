// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts sampling the usage of clusters and machines. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { UsageRecords } from "../../link/logs/machine_store.ts";
import type { OpenSessions } from "../../talos/session.ts";
import { createUsageArchive } from "../sessions/usage/archive.ts";
import { UsageSampler } from "../sessions/usage/sampler.ts";
import { createUsageSources } from "../sessions/usage/sources.ts";
import { type Context, inBackground } from "./context.ts";
import { recordVarUsage } from "../sessions/usage/var_usage.ts";

/** Samples in the background until the server stops. */
export function startUsageSampling(
  context: Context,
  state: StateCore,
  sessions: OpenSessions,
  watches: ClusterWatches,
  records: UsageRecords,
): UsageSampler {
  const sources = {
    ...createUsageSources(state, sessions, watches),
    recordVarUsage: (percents: ReadonlyMap<string, number>) =>
      recordVarUsage(state, percents).catch((error) =>
        context.log.warn("cannot record the usage of /var", { error })
      ),
  };
  const archive = createUsageArchive(records, context.log);
  const sampler = new UsageSampler(sources, archive, systemClock, context.signal);
  context.cleanup.defer(() => sampler.save());
  inBackground(context, sampler.run());
  return sampler;
}
