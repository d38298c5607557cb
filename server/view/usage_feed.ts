// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the usage of a cluster or a machine to the web UI, and has it sampled meanwhile. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { ReportSchema } from "../../proto/gen/batuta/usage_pb.ts";
import type { UsageQuery } from "../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { encodeMessage } from "../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { LIVE_MS, SECOND_SAMPLE_MS, type UsageSampler } from "../sessions/usage/sampler.ts";
import { readRef } from "./filtered_view.ts";
import type { Feed, Subscription } from "./subscription.ts";

/** The dependencies of a usage feed. */
export interface UsageSource {
  readonly authorizer: Authorizer;
  readonly usage: UsageSampler;
}

/** Authorizes a usage query as a read of its cluster or machine, and returns its feed. */
export function usageFeed(
  { authorizer, usage }: UsageSource,
  { of }: UsageQuery,
  { caller, signal, clock, send }: Subscription,
): Feed {
  if (!of.value) {
    throw new CodedError(
      "invalidArgument",
      "Cannot subscribe to usage: the query must name a cluster or a machine",
    );
  }
  const [id, isCluster] = [of.value, of.case === "cluster"];
  authorizer.allow(caller, "get", readRef(isCluster ? refOf(Cluster, id) : refOf(Machine, id)));
  const report = (): Promise<void> => {
    const value = isCluster ? usage.clusterReport(id) : usage.machineReport(id);
    return send({
      case: "usage",
      value: encodeMessage(ReportSchema, { ...value, timeMs: clock.nowMs() }),
    });
  };
  return async () => {
    await report();
    await send({ case: "synced", value: true });
    for (let restMs = SECOND_SAMPLE_MS; !signal.aborted; restMs = LIVE_MS[of.case]) {
      await (isCluster ? usage.refreshCluster(id, signal) : usage.refreshMachine(id, signal));
      await report();
      await clock.sleep(restMs, signal);
    }
  };
}
