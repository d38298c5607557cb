// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Connects from a probe pod on another node to the ports that a node's workloads declare. A host
 * firewall sees the node's own pods under another address, so one of these tries the host ports too.
 *
 * Some databases block a host that aborts many connections. So each pod makes one attempt before the
 * change, and afterwards only until one succeeds.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { WorkloadPort } from "../../../adapters/kubernetes/workload_ports.ts";
import {
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  innermost,
  messageOf,
  NO_ANSWER_MS,
  type Outcome,
  PASSED,
  PENDING,
  WORKLOAD_PORT,
} from "./results.ts";
import type { ProbePorts, ProbeRun, ProbeSubject } from "./subject.ts";

/** The probes connect to at most this many declared ports of a node's workloads. @limit Rollouts */
const MAX_WORKLOAD_PORTS = 20;

/** A container without a readiness probe is ready before it listens, for up to this time, in ms. */
const LISTEN_MS = 120_000;

/** How long a failed connection is repeated after the change. */
const ATTEMPT_SECONDS = 3;

/**
 * The probes of a node's ports. If the API does not answer, the other probes report that.
 *
 * @param sources The nodes that connect; an empty name stands for the node itself.
 */
export async function listWorkloadPortProbes(
  { kubernetes }: ProbePorts,
  { cluster, node }: ProbeSubject,
  sources: readonly string[],
  signal: AbortSignal,
): Promise<Probe[]> {
  if (cluster === undefined || sources.length === 0) return [];
  const ports = await kubernetes.listWorkloadPorts(cluster, node.name, { signal })
    .catch((error) => messageOf(error, signal));
  return (typeof ports === "string" ? [] : ports).slice(0, MAX_WORKLOAD_PORTS).flatMap((
    { id, isOfHost },
  ) =>
    sources.filter((peer) => peer !== "" || isOfHost).map((peer) =>
      create(ProbeSchema, { kind: "connect", test: WORKLOAD_PORT, target: id, peer })
    )
  );
}

/** The number of the host port to which a probe connects, from the ID of its `WorkloadPort`. */
export function hostPortOfProbe({ test, target }: Probe): number | undefined {
  const [place, port] = target.split(" ").slice(-2);
  return test === WORKLOAD_PORT && place === "host" ? Number(port) : undefined;
}

/**
 * Runs probes from one pod that is ready. A port passes if its workload has no ready pod on the node
 * any more: the outcome checks tell an eviction or an update from a fault.
 */
export async function runWorkloadPortProbes(
  probes: readonly Probe[],
  pod: string,
  round: ProbeRun & ProbePorts & { readonly cluster: KubernetesTarget },
): Promise<(readonly [Probe, Outcome])[]> {
  const { kubernetes, cluster, node, group, isBaseline, startedMs, signal } = round;
  const list = async (): Promise<Map<string, WorkloadPort>> =>
    new Map(
      (await kubernetes.listWorkloadPorts(cluster, node.name, { signal }))
        .map((each) => [each.id, each]),
    );
  try {
    const present = await list();
    const tried = probes.flatMap(({ target }) => present.get(target) ?? []);
    const attempts = tried.map(({ host, port }) => ({ verb: "connect", host, port } as const));
    const run = { group, pod, attempts, seconds: isBaseline ? 0 : ATTEMPT_SECONDS };
    const errors = tried.length > 0 ? await kubernetes.runInProbePod(cluster, run, { signal }) : [];
    // A pod may have been deleted during the attempt.
    const remaining = !isBaseline && errors.some(Boolean) ? await list() : present;
    return probes.map((probe) => {
      const at = tried.findIndex(({ id }) => id === probe.target);
      const [port, error] = [tried[at], errors[at]];
      if (port === undefined || remaining.get(port.id)?.host !== port.host) {
        return [probe, isBaseline ? { result: Result.FAILED, message: "" } : PASSED];
      }
      if (!error) return [probe, PASSED];
      const isNew = Math.abs(startedMs - port.uncheckedSinceMs) < LISTEN_MS;
      const source = probe.peer || "the same node";
      const message = `a pod on ${source} cannot reach ${port.name}: ${innermost(error)}`;
      return [probe, { result: isNew ? Result.UNKNOWN : Result.FAILED, message }];
    });
  } catch (error) {
    const message = innermost(messageOf(error, signal));
    const isBrief = codeOf(error) === "unavailable" && round.elapsedMs < NO_ANSWER_MS;
    return probes.map((probe) => [probe, isBrief ? PENDING : { result: Result.UNKNOWN, message }]);
  }
}
