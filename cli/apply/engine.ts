// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the server's rollout controllers in this process, and reads their progress. @module */

import { create } from "@bufbuild/protobuf";
import { rolloutTaintReconciler } from "../../controllers/kubernetes/rollout_taint.ts";
import { createReader as createStateReader } from "../../lib/cosi/engine/state_reader.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import type { Reader } from "../../lib/cosi/reader.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type ClusterProgress, ClusterProgressSchema } from "../../proto/gen/batuta/progress_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { ENGINE_STATUS_TYPES } from "../../server/start/engine_status.ts";
import { createReader } from "../../server/view/explain/explain.ts";
import type { FilteredView } from "../../server/view/filtered_view.ts";
import { describeCluster } from "../../server/view/progress/feed.ts";
import type { Calls } from "./calls.ts";
import { listControllers } from "./controllers.ts";
import type { ApplyPorts, Connection } from "./ports.ts";
import { installImagesOf, type Seed, seedCluster } from "./seed.ts";

/** The running controllers of one cluster. */
export interface Engine extends Pick<Runtime, "stop" | "waits"> {
  readonly state: StateCore;
  /** The ID of the Cluster. */
  readonly cluster: string;
  readonly calls: Calls;
  /** For the functions that controllers share. */
  readonly reader: Reader<ResourceType>;
  /** What `batuta ctl rollout status` would show. */
  describe(): Promise<ClusterProgress>;
}

function viewOfAll(state: StateCore): FilteredView {
  return {
    has: () => true,
    look: (ref) => state.peek(ref) ?? "missing",
    peek: (ref) => state.peek(ref),
    snapshot: (...query) => state.snapshot(...query),
  };
}

/** @param onFatal Must end the run. */
export async function startEngine(
  { state, controllers: own = [], runs = () => true }: Connection,
  calls: Calls,
  seed: Seed,
  { clock, engine }: Pick<ApplyPorts, "clock" | "engine">,
  onFatal: (error: unknown) => void,
): Promise<Engine> {
  const controllers = [...own, ...listControllers(state, calls, installImagesOf(seed.plan), clock)]
    .filter(({ name }) => runs(name));
  await seedCluster(state, controllers, seed);
  const running = startRuntime({
    state,
    controllers,
    reconcilers: [rolloutTaintReconciler(state, { ...calls, clock })],
    clock,
    shows: ENGINE_STATUS_TYPES,
    destroys: [DisruptionRequest, RiskAcknowledgement],
    onFatal,
    ...engine,
  });
  // The views also ask about the outputs of controllers that do not run here.
  const outputs = new Set(controllers.map(({ output }) => output?.type.type));
  const runtime: Pick<Runtime, "progressOf" | "waits"> = {
    waits: running.waits,
    progressOf: (output, id) =>
      outputs.has(output.type)
        ? running.progressOf(output, id)
        : { isReconciling: false, wait: undefined },
  };
  const cluster = seed.identity.clusterName;
  return {
    state,
    cluster,
    calls,
    waits: running.waits,
    stop: () => running.stop(),
    reader: createStateReader({ state, controller: "apply", types: CATALOGUE, onRead() {}, clock }),
    async describe() {
      const reader = createReader(state, viewOfAll(state), runtime, clock.nowMs());
      const progress = await describeCluster({ state, runtime }, reader, cluster, (all) => all);
      return create(ClusterProgressSchema, progress);
    },
  };
}
