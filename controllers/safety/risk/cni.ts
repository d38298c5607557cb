// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The risks of a manifest group that holds a CNI. Kubernetes gives its pods to all nodes, so no
 * machine can try it first.
 *
 * @module
 */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import {
  type Input,
  lookup,
  many,
  mappedOf,
  type ReaderOf,
  readInputs,
  type TypesOf,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { parseManifests } from "../../../lib/lang/yaml/manifests.ts";
import type { CniVerificationSpec } from "../../../proto/gen/batuta/verification_pb.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { CniVerification } from "../../../resources/config/config_verification.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  cniGroupIdOf,
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { digestOfGroup, isStatusOf } from "../../shared/group_digest.ts";
import { appliedOf } from "../config_risk/machine_facts.ts";
import { ipOf } from "../config_risk/node_addresses.ts";
import { listFlannelReplacementRisks } from "../config_risk/settings.ts";
import { describeNetwork } from "../network/description.ts";
import { findNetworkRisks, type NetworkMachine } from "../config_risk/network_rules.ts";
import { CLUSTER_ACCEPTANCE, type LocatedRisk, type Risk } from "../risk_decision.ts";
import { declaredBy, type TextOf } from "./pruning.ts";
import { isAcceptedUntested, untestedRisk } from "./untested.ts";

type Status = Resource<typeof KubernetesManifestGroupStatus> | undefined;

/** The inputs of {@linkcode findCniRisks}. */
export const CNI_SOURCES = lookup(
  ClusterBootstrapStatus,
  ClusterMachineConfigStatus,
  ClusterSurvey,
  MachineStatus,
);

type Reader = ReaderOf<{ sources: typeof CNI_SOURCES }>;

/** A held group is checked again and again. */
const PARSED = new WeakMap<ManifestGroup["spec"], readonly Tree[]>();

const OF_CLUSTER = {
  groups: many(KubernetesManifestGroup, LABEL_CLUSTER),
  statuses: many(KubernetesManifestGroupStatus, LABEL_CLUSTER),
  tests: many(CniVerification, LABEL_CLUSTER),
  acceptance: CLUSTER_ACCEPTANCE,
  sources: CNI_SOURCES,
};

/** The DaemonSets and operators of the common CNIs. */
export const CNI_WORKLOADS =
  /^(?:antrea-agent|calico-node|canal|cilium|kube-ovn-cni|kube-router|tigera-operator)$/;

/** Whether a group applies a CNI. */
export function holdsCni(group: ManifestGroup, textOf: TextOf): boolean {
  const { id, labels, phase } = group.metadata;
  if (phase !== "running" || isDryRun(group)) return false;
  if (id === cniGroupIdOf(labels[LABEL_CLUSTER] ?? "")) return true;
  try {
    return declaredBy(group, textOf).some(({ kind, name }) =>
      (kind === "DaemonSet" || kind === "Deployment") && CNI_WORKLOADS.test(name)
    );
  } catch (error) {
    // A sync applies nothing of an unreadable group.
    if (codeOf(error) === "invalidArgument") return false;
    throw error;
  }
}

/** Whether a group has objects in its cluster. */
export function hasApplied(status: Status): status is NonNullable<Status> {
  return status?.spec.objects.some(({ state }) => state === "applied") === true;
}

/** Whether the next sync of a group changes the CNI that it has installed. */
export function changesCni(group: ManifestGroup, status: Status, textOf: TextOf): boolean {
  return group.spec.mode !== Mode.ONE_TIME && hasApplied(status) &&
    !isStatusOf(group, status.spec) && holdsCni(group, textOf);
}

/** The objects of a group that may configure a CNI. A sync applies nothing of an unreadable group. */
export function cniObjectsOf(group: ManifestGroup, textOf: TextOf): readonly Tree[] {
  let objects = PARSED.get(group.spec);
  try {
    objects ??= parseManifests(textOf(group))
      .filter(({ kind }) => kind !== "CustomResourceDefinition").map(({ object }) => object);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    objects = [];
  }
  PARSED.set(group.spec, objects);
  return objects;
}

/** The risks of the next sync of a group for the CNI that a cluster runs. */
export async function findCniRisks(
  group: ManifestGroup,
  status: Status,
  textOf: TextOf,
  reader: Reader,
): Promise<Risk[]> {
  const isDue = hasApplied(status) ? changesCni(group, status, textOf) : holdsCni(group, textOf);
  if (!isDue) return [];
  const cluster = group.metadata.labels[LABEL_CLUSTER] ?? "";
  const running = (await reader.find(ClusterSurvey, cluster))?.spec.network;
  // The first CNI of a cluster breaks nothing, so its faults are only warnings of the plan.
  const hasCni = hasApplied(status) || Boolean(running?.cni);
  return [
    ...hasApplied(status) ? [] : await findFlannelReplacement(cluster, reader),
    ...hasCni
      ? findNetworkRisks(
        describeNetwork(cniObjectsOf(group, textOf), running),
        running,
        await readNetworkMachines(cluster, reader),
      )
      : [],
  ];
}

/** The CNI reaches all nodes at once, so it must fit the configurations that they run now. */
export async function readNetworkMachines(
  cluster: string,
  reader: Reader,
): Promise<NetworkMachine[]> {
  const labels = { [LABEL_CLUSTER]: cluster };
  const machines: NetworkMachine[] = [];
  for (const status of await reader.list(ClusterMachineConfigStatus, { labels })) {
    if (status.spec.redactedCurrentMachineConfig === "") continue;
    await longLoops.pause();
    const config = appliedOf(status);
    const { addresses = [] } =
      (await reader.find(MachineStatus, status.metadata.id))?.spec.network ?? {};
    machines.push({
      config,
      isControlPlane: config.isControlPlane,
      addresses: addresses.map(ipOf),
    });
  }
  return machines;
}

async function findFlannelReplacement(cluster: string, reader: Reader): Promise<Risk[]> {
  if (!(await reader.find(ClusterBootstrapStatus, cluster))?.spec.bootstrapped) return [];
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const planes = (await reader.list(ClusterMachineConfigStatus, { labels }))
    .filter(({ spec }) => spec.redactedCurrentMachineConfig !== "");
  // The first control plane that turns Flannel off shows that a user has accepted this risk.
  return planes.length > 0 && planes.every((each) => appliedOf(each).flannelPort !== undefined)
    ? listFlannelReplacementRisks()
    : [];
}

/** Identifies a change of a CNI in the risk of an untested change. */
export function cniChangeIdOf(group: ManifestGroup): string {
  return `${group.metadata.id} ${digestOfGroup(group)}`;
}

/** The risk of a change of a CNI that has no baseline. The correction of a failure needs none. */
export function findUntestedCni(
  group: ManifestGroup,
  test: CniVerificationSpec | undefined,
): Risk[] {
  if (!test?.untested || test.failure !== "") return [];
  const message =
    `no pod can test the change of the CNI in manifest group ${group.metadata.id}: ${test.untested}`;
  return [untestedRisk(cniChangeIdOf(group), message)];
}

/** The input of a Cluster for the risks of its CNI's manifests that are not synced yet. */
export function pendingCniRisks(textOf: TextOf): Input<TypesOf<typeof OF_CLUSTER>, LocatedRisk[]> {
  return {
    mapped: mappedOf(OF_CLUSTER),
    async read(cluster, reader) {
      const { groups, statuses, tests, acceptance } = await readInputs(OF_CLUSTER, cluster, reader);
      const risks: Risk[] = [];
      for (const group of groups) {
        const isOwn = ({ metadata }: { metadata: { id: string } }) =>
          metadata.id === group.metadata.id;
        const status = statuses.find(isOwn);
        risks.push(...await findCniRisks(group, status, textOf, reader));
        if (!changesCni(group, status, textOf)) continue;
        const [untested, id] = [
          findUntestedCni(group, tests.find(isOwn)?.spec),
          cniChangeIdOf(group),
        ];
        risks.push(
          ...untested.length === 0 && isAcceptedUntested(id, acceptance)
            ? [untestedRisk(id, "the change of the CNI may reach all nodes untested")]
            : untested,
        );
      }
      return risks.map((risk) => ({ risk, machines: [] }));
    },
  };
}
