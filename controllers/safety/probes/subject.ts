// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds what the probes need to know about a machine and its cluster. @module */

import { group, lookup, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { JobCalls } from "../../../adapters/kubernetes/jobs.ts";
import type { NetworkProbeCalls } from "../../../adapters/kubernetes/network_probe.ts";
import type { ProbePodCalls } from "../../../adapters/kubernetes/probe_pod.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  type ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { ConfigDocument } from "../../../talos/config/documents.ts";
import { settingsOf as componentOf } from "../../../talos/config/kubernetes_components.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import {
  findKubernetesTarget,
  KUBERNETES_TARGET_INPUTS,
  ownApiServer,
} from "../../shared/kubernetes_target.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import { isDispensable, runningDocuments } from "./deferred.ts";

/** The calls of the probes. */
export interface ProbePorts {
  readonly talos: ProbeCalls;
  readonly kubernetes: ProbePodCalls & NetworkProbeCalls & JobCalls;
}

/** A machine that can run a probe pod. */
export interface ProbeNode {
  readonly name: string;
  readonly target: TalosTarget;
  readonly isControlPlane: boolean;
}

/** The machine under test. */
export interface ProbeSubject {
  readonly node: ProbeNode;
  /** Some ready machines of each role. Those that are not being changed come first. */
  readonly peers: readonly ProbeNode[];
  /** The names of all other nodes, and whether each is ready. */
  readonly others: ReadonlyMap<string, boolean>;
  /** The names of those whose removal has started. */
  readonly leaving?: readonly string[];
  readonly cluster: KubernetesTarget | undefined;
  /** The redacted configuration that the machine runs. */
  readonly documents: readonly ConfigDocument[];
  /** The image of the pods on the pod network. */
  readonly image: string;
  /** The server has drained the node, and the evicted pods may have no other place. */
  readonly isDrained: boolean;
  /** The annotation with the cluster's health checks. */
  readonly healthChecks?: string | undefined;
  /** The manifests of the cluster's KubernetesHealthChecks, by ID. */
  readonly jobs?: ReadonlyMap<string, string>;
  /** The node is drained, and has not been uncordoned early. */
  readonly isCordoned?: boolean;
  /** The server is rebooting another machine, without which the cluster has no Kubernetes API. */
  readonly isApiRebooting?: boolean;
}

/** One run of a machine's probes, which takes several calls. */
export interface ProbeRun extends ProbeSubject {
  /** Identifies the machine's pods and Services. */
  readonly group: string;
  /** Identifies the configuration and the boot that are tested. */
  readonly mark: string;
  readonly isBaseline: boolean;
  readonly startedMs: number;
  readonly elapsedMs: number;
  readonly signal: AbortSignal;
}

const INPUTS = {
  found: lookup(
    Cluster,
    ClusterMachineStatus,
    ClusterMachineConfigStatus,
    KubernetesHealthCheck,
    MachineDisruption,
  ),
  peers: OTHER_TARGETS,
  ...KUBERNETES_TARGET_INPUTS,
};

/** The input of a controller that calls {@linkcode findSubject}. */
export const SUBJECT_SOURCES = unread(group(INPUTS));

type Reader = ReaderOf<typeof INPUTS>;
type Status = Resource<typeof ClusterMachineStatus>;

const PEERS_PER_ROLE = 4;
/** The disruptions from which a machine returns without a user. */
const REBOOTS = [Purpose.CONFIG, Purpose.UPGRADE, Purpose.REBOOT];

/** Absent for a machine that has left its cluster. */
export async function findSubject(
  { metadata: { id, labels } }: Pick<Resource<typeof ClusterMachine>, "metadata">,
  reader: Reader,
): Promise<ProbeSubject | undefined> {
  const name = labels[LABEL_CLUSTER] ?? "";
  const statuses = await reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: name } });
  const own = statuses.find(({ metadata }) => metadata.id === id);
  const node = await findNode(id, { ...labels, ...own?.metadata.labels }, reader);
  if (node === undefined) return undefined;
  const others = statuses.filter((each) => each !== own && nameOf(each) !== "");
  const documents = runningDocuments(await reader.find(ClusterMachineConfigStatus, id));
  const cluster = await findKubernetesTarget(name, reader);
  const checks = await reader.list(KubernetesHealthCheck, { labels: { [LABEL_CLUSTER]: name } });
  const disruption = (await reader.find(MachineDisruption, id))?.spec;
  return {
    node,
    peers: await findPeers(others, reader),
    others: new Map(others.map((each) => [nameOf(each), each.spec.ready])),
    leaving: others.filter((each) => !staysInCluster(each)).map(nameOf),
    // The probes of a control plane test its own API server.
    cluster: cluster && {
      ...cluster,
      endpoints: [
        ...new Set([...ownApiServer(cluster, node.target.address).endpoints, ...cluster.endpoints]),
      ],
    },
    documents,
    image: settingsOf((await reader.find(Cluster, name))?.metadata).probeImage ??
      componentOf(documents, "kubelet").image,
    healthChecks: settingsOf((await reader.find(Cluster, name))?.metadata).healthChecks,
    jobs: new Map(checks.map(({ metadata, spec }) => [metadata.id, spec.job])),
    isDrained: disruption?.isDrained === true,
    isCordoned: disruption?.isDrained === true && !disruption.isUncordonedEarly,
    isApiRebooting: await isApiRebooting(id, statuses, reader),
  };
}

async function isApiRebooting(
  ownId: string,
  statuses: readonly Status[],
  reader: Reader,
): Promise<boolean> {
  const controlPlanes = statuses.filter(({ metadata }) =>
    LABEL_CONTROL_PLANE_ROLE in metadata.labels
  );
  if (isDispensable(true, controlPlanes)) return false;
  for (const { metadata: { id } } of controlPlanes) {
    const disruption = (await reader.find(MachineDisruption, id))?.spec;
    if (id !== ownId && disruption !== undefined && isRebooting(disruption)) return true;
  }
  return false;
}

function isRebooting({ step, purpose, isUncordonedEarly }: MachineDisruptionSpec): boolean {
  return step === Step.READY && REBOOTS.includes(purpose) && !isUncordonedEarly;
}

function nameOf({ metadata }: Status): string {
  return metadata.labels[LABEL_NODE_NAME] ?? "";
}

async function findNode(
  id: string,
  labels: Readonly<Record<string, string>>,
  reader: Reader,
): Promise<ProbeNode | undefined> {
  const machine = await reader.find(Machine, id);
  return machine && {
    name: labels[LABEL_NODE_NAME] ?? "",
    target: await findTarget(machine, reader),
    isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels,
  };
}

/** A machine that is being changed may go down, and a new pod on it can hide its own fault. */
async function findPeers(others: readonly Status[], reader: Reader): Promise<ProbeNode[]> {
  const byRole = Map.groupBy(
    others.filter(({ spec }) => spec.ready),
    ({ metadata }) => LABEL_CONTROL_PLANE_ROLE in metadata.labels,
  );
  const idle: ProbeNode[] = [];
  const busy: ProbeNode[] = [];
  for (let at = 0; at < PEERS_PER_ROLE; at++) {
    for (
      const { metadata: { id, labels } } of [...byRole.values()].flatMap((all) => all[at] ?? [])
    ) {
      const node = await findNode(id, labels, reader);
      const isBusy = (await reader.find(ClusterMachineConfigStatus, id))?.spec.gate ||
        await reader.find(MachineDisruption, id);
      if (node !== undefined) (isBusy ? busy : idle).push(node);
    }
  }
  return [...idle, ...busy];
}
