// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what the current phase of a rotation's pod restarts needs. @module */

import { momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import {
  type FactsOf,
  lookup,
  one,
  quiet,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type PodRestart,
  type PodRestartStatusSpec as Spec,
  PodRestartStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/rotation_pb.ts";
import type { Probe } from "../../../proto/gen/batuta/verification_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { PodRestartStatus, SecretRotation } from "../../../resources/rotation/rotation.ts";
import { HEALTH_SOURCES, type HealthPorts } from "../../rollout/gate/gate.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { listNetworkProbes } from "../../safety/probes/network_tests.ts";
import { lacksBaseline, withoutSkipped } from "../../safety/probes/results.ts";
import {
  findSubject,
  type ProbePorts,
  type ProbeSubject,
  SUBJECT_SOURCES,
} from "../../safety/probes/subject.ts";
import { type RestartFacts, type RestartMember, selectRestart } from "./restart_plan.ts";
import { rotationOf } from "../../shared/rotation_steps.ts";
import { listerOf, readCollection } from "../../../adapters/kubernetes/collections.ts";
import {
  byLikelyClient,
  listOldPods,
  listRestarts,
  type OldPod,
  readSystemPods,
} from "./system_pods.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { type BaselineReader } from "../../rollout/gate/preflight.ts";
import { LAST_CALL, readVerdict, VERDICTS } from "../../rollout/observer/verdict.ts";
import { FAILURE_SOURCES, listFailedMachines } from "./failed_machines.ts";

/** The external dependencies of the restarts. */
export type PodRestartPorts = HealthPorts & ProbePorts & {
  readonly kubernetes: Pick<KubernetesApi, "list" | "evict" | "readPodCa" | "resyncApiService">;
  readonly clock: Pick<Clock, "nowMs">;
};

/** The inputs of the controller. */
export const INPUTS = {
  stored: one(SecretRotation),
  current: quiet(one(PodRestartStatus)),
  maintenance: one(ClusterMaintenance),
  holds: CLUSTER_HOLDS,
  members: lookup(ClusterMachineStatus, MachineSetNode),
  health: HEALTH_SOURCES,
  verdicts: unread(quiet(VERDICTS)),
  subjects: SUBJECT_SOURCES,
  failures: FAILURE_SOURCES,
};

/** What there is to do. */
export type Work =
  | { readonly kind: "baseline"; readonly subject: ProbeSubject; readonly probes: Probe[] }
  | { readonly kind: "prepared" }
  | { readonly kind: "wait" | "blocked"; readonly text: string }
  | { readonly kind: "list"; readonly restarts: PodRestart[] }
  | RestartFacts & {
    readonly kind: "restart";
    readonly restart: PodRestart;
    readonly subject: ProbeSubject | undefined;
  }
  | { readonly kind: "report"; readonly pods: readonly OldPod[] };

interface Context extends FactsOf<typeof INPUTS> {
  readonly ports: PodRestartPorts;
  readonly readBaseline: BaselineReader;
  readonly target: KubernetesTarget;
  readonly reader: ReaderOf<typeof INPUTS>;
  readonly signal: AbortSignal;
}

/** These tests need no other node, whose pods may still have the old CA. */
const TESTS = ["api-service", "new-pod", "new-service", "api-name", "name"];
const ALL_PODS = "/api/v1/pods";

/** Throws if the Kubernetes API fails. */
export async function findWork(spec: Spec, context: Context): Promise<Work> {
  const { ports: { kubernetes }, target, signal } = context;
  const rotation = rotationOf(context.stored);
  const list = listerOf(kubernetes, target, { signal });
  const members = await readMembers(context);
  if (spec.phase >= Phase.RESTARTING || rotation === undefined) {
    const restart = selectRestart(spec.restarts, members);
    if (restart !== undefined) {
      return await findStop(spec, restart, members, context) ??
        await observeRestart(restart, members, context);
    }
    const pods = await readCollection(list, {
      path: ALL_PODS,
      read: (pod) => listOldPods([pod], instantMs(spec.switched))[0],
    });
    return { kind: "report", pods: pods.toSorted(byLikelyClient) };
  }
  if (rotation.step.name === RotationStep.ACCEPT) return await findBaseline(spec, members, context);
  if (!(await kubernetes.readPodCa(target, { signal })).includes(rotation.next.crt.trim())) {
    return { kind: "wait", text: "kube-controller-manager has not published the new CA yet" };
  }
  const pods = await readCollection(list, {
    path: ALL_PODS,
    read: (pod) => readSystemPods([pod])[0],
  });
  const machines = new Map([...members].map(([id, { node }]) => [node, id]));
  return { kind: "list", restarts: listRestarts(pods, machines) };
}

/** Workers come first. */
async function readMembers({ reader, target }: Context) {
  const statuses = await reader.list(ClusterMachineStatus, {
    labels: { [LABEL_CLUSTER]: target.cluster },
  });
  const rankOf = ({ metadata }: typeof statuses[number]) =>
    Number(LABEL_CONTROL_PLANE_ROLE in metadata.labels);
  const members = new Map<string, RestartMember & Parameters<typeof findSubject>[0]>();
  for (const { metadata, spec } of statuses.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    const node = metadata.labels[LABEL_NODE_NAME];
    const lock = machineLockOf((await reader.find(MachineSetNode, metadata.id))?.metadata);
    if (node) {
      members.set(metadata.id, {
        metadata,
        node,
        isReady: spec.ready,
        isLocked: lock !== undefined,
      });
    }
  }
  return members;
}

type Members = Awaited<ReturnType<typeof readMembers>>;

async function findBaseline(
  { baselines }: Spec,
  members: Members,
  context: Context,
): Promise<Work> {
  const { ports, reader, maintenance, signal } = context;
  const known = new Map(baselines.map(({ machine, probes }) => [machine, probes]));
  for (const [id, member] of members) {
    if (known.get(id)?.some(lacksBaseline) === false) continue;
    const subject = await findSubject(member, reader);
    if (subject === undefined) continue;
    const probes = known.get(id) ??
      (await listNetworkProbes(ports, { ...subject, peers: [], others: new Map() }, signal))
        .filter(({ test, kind, target }) =>
          TESTS.includes(test) && (kind !== "dns" || target.startsWith("kubernetes."))
        );
    return {
      kind: "baseline",
      subject,
      probes: withoutSkipped(probes, maintenance?.spec.skippedProbes),
    };
  }
  return { kind: "prepared" };
}

/** No restart begins while a machine fails whose DaemonSet pods have the new CA. */
async function findStop(
  { restarts }: Spec,
  next: PodRestart,
  members: Members,
  { target, reader }: Context,
): Promise<Work | undefined> {
  if (next.since !== undefined) return undefined;
  const waiting = new Set(
    restarts.filter(({ isDaemon }) => isDaemon).map(({ machine }) => machine),
  );
  const failed = (await listFailedMachines(target.cluster, reader))
    .find(({ id }) => !waiting.has(id) && members.get(id)?.isLocked === false);
  return failed &&
    {
      kind: "blocked",
      text: `${failed.message}; fix it, or lock it to restart the pods of the others`,
    };
}

async function observeRestart(
  restart: PodRestart,
  members: Members,
  context: Context,
): Promise<Work> {
  const { ports: { kubernetes, clock }, readBaseline, target, reader, signal } = context;
  const { machine, node, since, pods: [outdated] } = restart;
  const member = members.get(machine);
  if (member?.isLocked && since === undefined) {
    return { kind: "blocked", text: `machine ${machine} is locked: unlock it` };
  }
  const path = restart.isDaemon || outdated === undefined
    ? `${ALL_PODS}?fieldSelector=${encodeURIComponent(`spec.nodeName=${node}`)}`
    : `/api/v1/namespaces/${encodeURIComponent(outdated.namespace)}/pods`;
  return {
    kind: "restart",
    restart,
    subject: member && await findSubject(member, reader),
    pods: readSystemPods(await kubernetes.list(target, path, { signal })),
    ...since === undefined && { baseline: await readBaseline(machine, reader, signal) },
    ...outdated === undefined &&
      { verdict: await readVerdict(machine, LAST_CALL.ofPodRestart(restart), reader) },
    ...momentOf(clock),
  };
}
