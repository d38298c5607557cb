// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The controller that runs the hooks which the MachineDisruptions of a cluster request. Its status
 * belongs to the cluster, so an `after` Job outlives its operation, its machine and its hook.
 *
 * @module
 */

import { create, equals } from "@bufbuild/protobuf";
import type { JobCalls } from "../../../adapters/kubernetes/jobs.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { lookup, narrowedMany, one, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import {
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { type HookRun, HookRun_Phase as Phase } from "../../../proto/gen/batuta/hook_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterHookStatus, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { CALL_RETRY_MS } from "./procedure_facts.ts";
import { pollHookJob } from "./hook_job.ts";
import {
  findClusterWait,
  type HookRequest,
  isDue,
  planRuns,
  type RunFacts,
  withResult,
} from "./hook_plan.ts";
import { readHooks } from "../../safety/guards/hook_syntax.ts";

const INPUTS = {
  current: one(ClusterHookStatus),
  disruptions: unread(narrowedMany(MachineDisruption, LABEL_CLUSTER, requestOf)),
  machines: lookup(ClusterMachineIdentity, ClusterMachineStatus),
  ...KUBERNETES_TARGET_INPUTS,
};

type Reader = ReaderOf<typeof INPUTS>;

const NO_RUNS = { kind: "destroy", reason: "no hook has begun" } as const;

export function clusterHookStatusController(
  { kubernetes, clock }: { readonly kubernetes: JobCalls; readonly clock: Pick<Clock, "nowMs"> },
): Controller {
  return defineController({
    name: "disruption.ClusterHookStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterHookStatus,
    gather: async ({ metadata }, reader, { inputs: { current } }) => {
      const settings = settingsOf(metadata);
      if (settings.hooks === undefined && current === undefined) return { found: undefined };
      const hooks = readHooks(settings.hooks);
      const runs = current?.spec.runs ?? [];
      const found = {
        runs,
        // The machines report an invalid setting, and wait.
        hooks: typeof hooks === "string" ? [] : hooks,
        skipped: settings.skippedHooks,
        requests: await listRequests(metadata.id, reader),
        unready: await listUnready(runs, reader),
        target: await findKubernetesTarget(metadata.id, reader),
        nowMs: clock.nowMs(),
      };
      return { found };
    },
    plan: ({ metadata }, { found }) => found ? planStatus(metadata.id, found) : NO_RUNS,
    act: async (_cluster, due: readonly HookRun[], { facts: { found }, signal }) => {
      if (found === undefined) return;
      const polled = await Promise.all(found.runs.map(async (run) => {
        if (!due.includes(run)) return run;
        const result = await pollHookJob(kubernetes, found.target, run, signal);
        return withResult(run, result, clock.nowMs());
      }));
      return { runs: polled.filter((run) => run !== undefined) };
    },
  });
}

function planStatus(
  cluster: string,
  facts: RunFacts,
): Plan<typeof ClusterHookStatus, readonly HookRun[]> {
  const runs = planRuns(facts);
  if (runs.length === 0) return NO_RUNS;
  const { schema } = ClusterHookStatus;
  const spec = create(schema, { runs });
  const waiting = findClusterWait(runs, facts);
  const write = {
    kind: "write",
    labels: { [LABEL_CLUSTER]: cluster },
    spec,
    ...waiting && { waiting },
  } as const;
  const isStored = equals(schema, spec, create(schema, { runs: [...facts.runs] }));
  if (!isStored) return { ...write, retryAfterMs: 0 };
  const due = facts.runs.filter((run) => isDue(run, facts));
  const needsPolling = runs.some(({ phase, machines }) =>
    phase !== Phase.ACTIVE || machines.some(({ released }) => released !== undefined)
  );
  return {
    ...write,
    ...due.length > 0 && { action: due },
    ...needsPolling && { retryAfterMs: CALL_RETRY_MS },
  };
}

/** A request ends with the uncordon. */
function requestOf(record: MachineDisruptionSpec | undefined): string | undefined {
  const isOver = record?.step === Step.UNCORDON && !record.cordoned;
  return isOver ? undefined : record?.hookRequest;
}

async function listRequests(cluster: string, reader: Reader): Promise<HookRequest[]> {
  const requests: HookRequest[] = [];
  const labels = { [LABEL_CLUSTER]: cluster };
  for (const { metadata: { id }, spec } of await reader.list(MachineDisruption, { labels })) {
    const request = requestOf(spec);
    if (request === undefined) continue;
    const node = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename ?? "";
    requests.push({ id, node, request });
  }
  return requests;
}

async function listUnready(runs: readonly HookRun[], reader: Reader): Promise<Set<string>> {
  const unready = new Set<string>();
  for (const { id } of runs.flatMap(({ machines }) => machines)) {
    const status = await reader.find(ClusterMachineStatus, id);
    if (status === undefined || !staysInCluster(status)) continue;
    if (!status.spec.ready || status.spec.silentSince !== undefined) unready.add(id);
  }
  return unready;
}
