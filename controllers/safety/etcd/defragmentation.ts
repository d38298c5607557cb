// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defragments the etcd members of each cluster, and disarms the alarm `NOSPACE`. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, first, type Labelled, lookup, one, quiet } from "../../../lib/cosi/inputs.ts";
import { EtcdDefragmentationResultSchema } from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  EtcdDatabaseStatus,
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
  NOSPACE,
} from "../../../resources/cluster/etcd_database.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { DEFRAGMENT_CALL_MS } from "../timers.ts";
import { compact } from "./compaction.ts";
import { CHECK_SOURCES, type CheckContext, checkDefragmentation } from "./defragmentation_check.ts";
import {
  ended,
  findNext,
  mayDisarm,
  planDefragmentation,
  type RunFacts,
  type Status,
  withRun,
} from "./defragmentation_plan.ts";
import { markUnavailable, withEtcdMutex } from "./mutex.ts";
import { memberHex } from "./survey.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { listInactivePauses } from "../../../resources/maintenance/hold.ts";

const INPUTS = {
  request: one(EtcdDefragmentation),
  polled: one(EtcdDatabaseStatus),
  current: quiet(one(EtcdDefragmentationStatus)),
  policy: first(every(RiskPolicy)),
  holds: quiet(CLUSTER_HOLDS),
  found: lookup(LoadBalancerConfig),
  check: CHECK_SOURCES,
};

/** The controller's dependencies. */
export interface DefragmentationPorts extends Pick<CheckContext, "clock"> {
  readonly talos:
    & CheckContext["talos"]
    & Pick<TalosApi, "etcdCompact" | "etcdDefragment" | "etcdDisarm">;
}

type Context = CheckContext & DefragmentationPorts;

const DISARM_MS = 30_000;

export function etcdDefragmentationController({ talos, clock }: DefragmentationPorts): Controller {
  // By cluster, the machine whose member may be blocked.
  const blocked = new Map<string, string>();
  const block = (cluster: string, machine = ""): void => {
    if (machine === "") return void blocked.delete(cluster);
    if (blocked.get(cluster) === machine) return;
    blocked.set(cluster, machine);
    const isPending = () => blocked.get(cluster) === machine;
    markUnavailable(talos, { machine, isPending, isDefragmenting: true });
  };
  return defineController({
    name: "etcd.DefragmentationController",
    primary: Cluster,
    inputs: INPUTS,
    output: EtcdDefragmentationStatus,
    // After a crash, an API server must return to the load balancer without a delay.
    isEager: true,
    actTimeoutMs: DEFRAGMENT_CALL_MS + 5 * 60_000,
    gather: async (cluster, reader, { inputs, signal }) => {
      const { request, polled, current, policy, holds } = inputs;
      const { id } = cluster.metadata;
      const mode = settingsOf(cluster.metadata).defragment;
      const facts: RunFacts = {
        current: current?.spec,
        request: request?.spec,
        polled: polled?.spec,
        isAutomatic: mode ? mode === "auto" : policy?.spec.automaticDefragmentation === true,
        inactivePauses: listInactivePauses(holds, clock.nowMs()),
        nowMs: clock.nowMs(),
      };
      const status = withRun(facts);
      block(id, current?.spec.run?.machine);
      const evidence = status.run &&
        await checkDefragmentation(cluster, status, { talos, clock, reader, signal });
      const leaving = status.run?.machine && await reader.find(Machine, status.run.machine);
      const isListed = leaving &&
        (await reader.find(LoadBalancerConfig, id))?.spec.endpoints.some((endpoint) =>
          endpoint.startsWith(`[${leaving.spec.managementAddress}]:`)
        );
      return { found: { ...facts, evidence, isListed: isListed === true }, status, reader };
    },
    plan: ({ metadata }, { found }) => {
      const plan = planDefragmentation(found);
      return plan.kind === "write" ? { ...plan, labels: { [LABEL_CLUSTER]: metadata.id } } : plan;
    },
    act: (cluster, call, { facts: { status, reader }, signal }) => {
      const context = { talos, clock, reader, signal };
      const failedTo = (step: string) => (error: unknown): Status => {
        signal.throwIfAborted();
        return ended(status, clock.nowMs(), `cannot ${step}: ${formatError(error)}`);
      };
      switch (call.kind) {
        case "compact":
          return compact(cluster, status, context).catch(failedTo("compact etcd"));
        case "defragment":
          return defragment(cluster, call.machine, status, context)
            .catch(failedTo(`defragment ${call.machine}`));
        case "disarm":
          return disarm(cluster, status, context).catch(failedTo("disarm the alarm"));
      }
    },
    finalize: ({ metadata }) => Promise.resolve(block(metadata.id)),
  });
}

/**
 * Checks and sends the call under the etcd mutex. The reply may take minutes, so it is awaited
 * outside: the machine counts as unavailable, and a forced reboot must not wait.
 */
async function defragment(
  cluster: Labelled,
  machine: string,
  status: Status,
  context: Context,
): Promise<Status> {
  const { talos, clock, signal } = context;
  const { run, results, request } = status;
  const sent = await withEtcdMutex(talos, cluster.metadata.id, async () => {
    const { members, refusal, clear } = await checkDefragmentation(cluster, status, context);
    const before = members && findNext(status, members);
    const isOnlyFull = members?.alarms.every(({ type }) => type === NOSPACE);
    if (refusal || !clear || !members || !isOnlyFull || before?.machine !== machine) {
      return undefined;
    }
    const target = clear(machine);
    const options = { signal, timeoutMs: DEFRAGMENT_CALL_MS };
    const startMs = clock.nowMs();
    return { members, before, target, startMs, reply: talos.etcdDefragment(target, options) };
  });
  // The next plan reports the refusal.
  if (sent === undefined || run === undefined) {
    return { ...status, run: run && { ...run, machine: "" } };
  }
  await sent.reply;
  const durationMs = Math.max(0, Math.round(clock.nowMs() - sent.startMs));
  const { databaseBytes: afterBytes = 0 } = await talos.etcdStatus(sent.target, { signal });
  const result = create(EtcdDefragmentationResultSchema, {
    machine,
    beforeBytes: sent.before.sizeBytes,
    inUseBytes: sent.before.inUseBytes,
    afterBytes,
    durationMs,
    request: run.isRequested ? request : "",
  });
  const others = sent.members.databases.map((each) => each.machine).filter((id) => id !== machine);
  const since = timestampFromMs(clock.nowMs());
  return {
    ...status,
    run: { ...run, machine: "", done: [...run.done, machine], since, reason: "" },
    results: [...results.filter((each) => others.includes(each.machine)), result],
  };
}

/** Talos clears every alarm, so all members list theirs again immediately before the call. */
function disarm(cluster: Labelled, status: Status, context: Context): Promise<Status> {
  const { talos, clock, signal } = context;
  return withEtcdMutex(talos, cluster.metadata.id, async () => {
    const { members, refusal, clear } = await checkDefragmentation(cluster, status, context);
    const machine = members?.databases[0]?.machine;
    if (refusal || !clear || !members || !machine || !mayDisarm(members)) return status;
    const cleared = await talos.etcdDisarm(clear(machine), { signal, timeoutMs: DISARM_MS });
    const other = cleared.find(({ type }) => type !== NOSPACE);
    const error = other &&
      `etcd raised the alarm ${other.type} for member ${memberHex(other.memberId)} during the ` +
        "call that disarmed NOSPACE, which has cleared it too; replace that member's machine";
    return { ...ended(status, clock.nowMs(), error), hasDisarmed: true };
  });
}
