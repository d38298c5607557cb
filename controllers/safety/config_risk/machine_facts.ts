// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the facts for the risk check of a machine's configuration from the state. @module */

import { isDeepStrictEqual } from "node:util";
import { applyPatch, parsePatch, reversePatch } from "diff";
import type { Reason } from "../../../lib/base/reason.ts";
import {
  type Found,
  group,
  type Input,
  type Labelled,
  lookup,
  many,
  mappedOf,
  narrowed,
  narrowedMany,
  one,
  parent,
  type ReaderOf,
  readInputs,
  type TypesOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Memo, memoize } from "../../../lib/cosi/memo.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosSecurityState } from "../../../resources/talos_cache/runtime.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { findLastChange } from "../../config/last_change.ts";
import { ACCEPTANCE, findRiskHold, type LocatedRisk, type Risk } from "../risk_decision.ts";
import { CLAIM_SOURCES, readClaimRisks } from "./claimed_addresses.ts";
import { type ConfigRiskFacts, findConfigRisks } from "./config_risks.ts";
import { CONNECTIVITY_SOURCES, readReportedNetwork } from "./connectivity.ts";
import { driftRisk, findDriftRisks } from "./drift.ts";
import { FLANNEL } from "../network/description.ts";
import { findServerLockouts, isFiltering, type Peer } from "./firewall.ts";
import { LISTED_SOURCES, readListedAddressRisks } from "./listed_addresses.ts";
import { findNodeRisks, type NodeChange, nodeChangeOf } from "./node_change.ts";
import { findTakenName, NODE_SOURCES, readNodeFacts } from "./node_facts.ts";
import { type ConfigSummary, summarize, summarizeRedacted } from "./summary.ts";
import { findSharedValues } from "./unique_values.ts";
import { risksOnTalos } from "./unknown_talos.ts";
import { riskOfValue } from "./values.ts";
import { LINK_SOURCES, readVirtualIpRisks } from "./virtual_ips.ts";
import { assumedVolumesOf, hasOwnVolumes, isAssumptionUnsafe } from "./volume_record.ts";
import { findVolumeRisks, isSameVolume } from "./volumes.ts";
import { hashConfig } from "../../config/config_hash.ts";
import { findHeldChange, HELD_CHANGE_INPUTS } from "./rollback_hold.ts";
import { findWorkloadHold, type PendingConfig, WORKLOAD_CHECKS } from "./workload_hold.ts";
import { RUNNING_CONFIG_STATUSES } from "../../shared/rollout_inputs.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;

const SOURCES = {
  others: lookup(
    ClusterMachine,
    ClusterMachineConfigStatus,
    KubernetesUpgradeManifestStatus,
    TalosSecurityState,
  ),
  node: NODE_SOURCES,
  claims: CLAIM_SOURCES,
  links: LINK_SOURCES,
  connectivity: CONNECTIVITY_SOURCES,
  listed: LISTED_SOURCES,
  survey: unread(parent(ClusterSurvey, LABEL_CLUSTER)),
  volumes: one(MachineVolumeStatus),
  acceptance: ACCEPTANCE,
};

type Reader = ReaderOf<typeof SOURCES>;

/** Lets a `gather` call {@linkcode findConfigHold}. */
export const CONFIG_RISK_SOURCES = unread(
  group({ ...SOURCES, held: group(HELD_CHANGE_INPUTS), workloads: WORKLOAD_CHECKS }),
);

/** The firewall is checked against all control planes and this many workers. */
const MAX_WORKERS = 50;

function isConfigured(status: Status | undefined): status is Status {
  return Boolean(status?.spec.redactedCurrentMachineConfig);
}

/** The cache by text is too small for a cluster whose machines all differ. */
const APPLIED = new WeakMap<Status["spec"], ConfigSummary>();

/** The configuration that a machine has. */
export function appliedOf({ spec }: Status): ConfigSummary {
  const summary = APPLIED.get(spec) ?? summarizeRedacted(spec.redactedCurrentMachineConfig);
  APPLIED.set(spec, summary);
  return summary;
}

/** Whether a machine has received a configuration. */
export function isApplied(config: Uint8Array, status: Status | undefined): boolean {
  return hashConfig(config, status?.spec) === status?.spec.clusterMachineConfigSha256;
}

function configBeforeLastChange(status: Status): string | undefined {
  const diff = status.spec.gate && findLastChange(status)?.diff;
  if (!diff || !/^[+-]/m.test(diff) || /^\\ the rest/m.test(diff)) return undefined;
  const [patch] = parsePatch(diff);
  return patch && applyPatch(status.spec.redactedCurrentMachineConfig, reversePatch(patch)) ||
    undefined;
}

async function readPeers({ metadata: { id, labels } }: Labelled, reader: Reader): Promise<Peer[]> {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const members = await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  const peers: Peer[] = [];
  let workers = 0;
  for (const { metadata } of members) {
    const isControlPlane = LABEL_CONTROL_PLANE_ROLE in metadata.labels;
    if (metadata.id === id || !isControlPlane && workers++ >= MAX_WORKERS) continue;
    const { addresses = [] } = (await reader.find(MachineStatus, metadata.id))?.spec.network ?? {};
    peers.push({ isControlPlane, addresses: addresses.map((text) => text.replace(/\/.*/, "")) });
  }
  return peers;
}

/** Prefers what the machine has reported to what its configuration says. */
function volumeFactsOf(status: Status, record: Found<typeof MachineVolumeStatus>) {
  const { volumes } = appliedOf(status);
  if (record === undefined) {
    return { applied: volumes, actual: assumedVolumesOf(volumes, isAssumptionUnsafe(status)) };
  }
  const recorded = record.spec.volumes;
  return {
    applied: new Map(recorded.map(({ id, configuredKeys: keys }) => [id, {
      keys,
      filesystem: volumes.get(id)?.filesystem ?? "",
    }])),
    actual: new Map(recorded.map((volume) => [volume.id, volume])),
  };
}

/** The risks of the configuration that a machine has already, which its next boot would reveal. */
export function findAppliedRisks(
  status: Status,
  record: Found<typeof MachineVolumeStatus>,
): Risk[] {
  if (status.spec.redactedCurrentMachineConfig === "") return [];
  const { unusable, firewall, isControlPlane } = appliedOf(status);
  const { applied, actual } = volumeFactsOf(status, record);
  return [
    ...findVolumeRisks(applied, new Map(), actual),
    ...unusable.map(riskOfValue),
    ...findServerLockouts(firewall, undefined, isControlPlane),
  ];
}

/** Runs the risk check of a configuration that a machine does not have yet. */
export async function readConfigRisks(
  machine: Labelled,
  config: Uint8Array,
  status: Status | undefined,
  reader: Reader,
  purpose: Pick<ConfigRiskFacts, "isRollback"> = {},
): Promise<Risk[]> {
  if (config.length === 0 || isApplied(config, status)) return [];
  const { id, labels } = machine.metadata;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const configured = async (labels: Record<string, string>) =>
    (await reader.list(ClusterMachineConfigStatus, { labels })).filter(isConfigured);
  const controlPlanes = await configured({
    [LABEL_CLUSTER]: cluster,
    [LABEL_CONTROL_PLANE_ROLE]: "",
  });
  const model = isConfigured(status)
    ? status
    : (await configured({ [LABEL_MACHINE_SET]: labels[LABEL_MACHINE_SET] ?? "" }))[0] ??
      controlPlanes[0];
  const [wanted, applied] = [summarize(config), model && appliedOf(model)];
  const changesFirewall = isFiltering(wanted.firewall) &&
    !isDeepStrictEqual(wanted.firewall, applied?.firewall);
  const [security] = await reader.list(TalosSecurityState, {
    labels: { [LABEL_CACHED_MACHINE]: id },
  });
  const bootstrap = await reader.find(ClusterBootstrapStatus, cluster);
  const manifests = await reader.find(KubernetesUpgradeManifestStatus, cluster);
  const running = status?.spec.redactedCurrentMachineConfig ?? "";
  const node = await readNodeFacts(machine, reader);
  const talosVersion = (await reader.find(MachineStatus, id))?.spec.talosVersion ?? "";
  const risks = findConfigRisks({
    ...purpose,
    wanted,
    applied,
    ...isConfigured(status) && {
      volumes: volumeFactsOf(status, await reader.find(MachineVolumeStatus, id)),
      beforeLastChange: configBeforeLastChange(status),
    },
    controlPlanes: bootstrap?.spec.bootstrapped ? controlPlanes.map(appliedOf) : undefined,
    peers: changesFirewall ? await readPeers(machine, reader) : [],
    node,
    talosVersion,
    reported: await readReportedNetwork(machine, reader),
    network: (await reader.find(ClusterSurvey, cluster))?.spec.network,
    runsFlannel: manifests?.spec.disabledAddons.includes(FLANNEL),
    takenName: await findTakenName(machine, wanted.naming, reader),
    shared: await findSharedValues(
      machine,
      wanted.uniqueValues.filter((value) =>
        !isConfigured(status) || !applied?.uniqueValues.includes(value)
      ),
      reader,
    ),
    isUnsigned: security?.spec.pcrSigningKeyFingerprint === "" && !security.spec.secureBoot,
  });
  const all = [
    ...risks,
    ...findDriftRisks(status, wanted.redacted),
    ...await readClaimRisks(machine, wanted, isConfigured(status) ? applied : undefined, reader),
    ...await readVirtualIpRisks(machine, wanted, running, reader),
    ...isConfigured(status) ? [] : await readListedAddressRisks(
      machine,
      [...node.addresses, ...wanted.addressing.statics],
      reader,
    ),
  ];
  return risksOnTalos(all, talosVersion);
}

/** Whether a configuration that a running machine does not have yet would stop its pods. */
export async function findNodeChange(
  machine: Labelled,
  facts: {
    readonly config: Found<typeof ClusterMachineConfig>;
    readonly current: Status | undefined;
  },
  reader: Reader,
): Promise<NodeChange | undefined> {
  const [config, status] = [facts.config?.spec.data, facts.current];
  if (!config?.length || !isConfigured(status) || isApplied(config, status)) return undefined;
  const node = await readNodeFacts(machine, reader);
  return nodeChangeOf(findNodeRisks(summarize(config), appliedOf(status), node));
}

/** Both configurations of a running machine that does not have its generated one yet. */
export function findPendingConfig(
  config: Found<typeof ClusterMachineConfig>,
  status: Status | undefined,
): PendingConfig | undefined {
  const data = config?.spec.data;
  if (!data?.length || !isConfigured(status) || isApplied(data, status)) return undefined;
  return { applied: appliedOf(status), wanted: summarize(data) };
}

/** Why a machine must not get its generated configuration; `undefined` if it may. */
export async function findConfigHold(
  machine: Resource<typeof ClusterMachine>,
  { config, current, boot }: {
    readonly config: Found<typeof ClusterMachineConfig>;
    readonly current: Status | undefined;
    readonly boot: string;
  },
  reader: ReaderOf<{ sources: typeof CONFIG_RISK_SOURCES }>,
): Promise<Reason | undefined> {
  const data = config?.spec.data;
  if (!data?.length || machine.metadata.phase !== "running" || isApplied(data, current)) return;
  const held = findHeldChange(
    machine.metadata,
    config,
    await readInputs(HELD_CHANGE_INPUTS, machine, reader),
  );
  if (held !== undefined) return held;
  // The volumes are read first, so that the check uses this record or a later one.
  const { volumes: record, acceptance } = await readInputs(SOURCES, machine, reader);
  const hold = findRiskHold(await readConfigRisks(machine, data, current, reader), acceptance);
  if (hold !== undefined || !isConfigured(current)) return hold;
  // The change of a machine that has not passed the health gate may be its correction.
  const workloadHold = current.spec.gate ? undefined : findWorkloadHold(
    machine.metadata.id,
    { applied: appliedOf(current), wanted: summarize(data) },
    await reader.find(ClusterRiskStatus, acceptance.cluster),
    acceptance,
  );
  if (workloadHold !== undefined) return workloadHold;
  const { volumes } = summarize(data);
  const { applied } = volumeFactsOf(current, record);
  const isUnchanged = [...volumes].every(([id, volume]) => {
    // An outdated record lacks a volume that the last change added.
    const before = applied.get(id) ?? appliedOf(current).volumes.get(id);
    const knowsPassphrases = record !== undefined && applied.has(id);
    return before === undefined || isSameVolume(volume, before) &&
        (knowsPassphrases || volume.keys.every(({ type }) => type !== "static"));
  });
  const isRecorded = record?.spec.boot === boot &&
    record.spec.configSha256 === current.spec.clusterMachineConfigSha256;
  const isTracked = [volumes, appliedOf(current).volumes].some(hasOwnVolumes);
  return isUnchanged || isRecorded || !isTracked
    ? undefined
    : MachineReason.WaitingForMachineData("volumes");
}

const OF_MEMBERS = {
  members: many(ClusterMachine, LABEL_CLUSTER),
  configs: unread(many(ClusterMachineConfig, LABEL_CLUSTER)),
  statuses: unread(RUNNING_CONFIG_STATUSES),
  // The revert of a change is excused only until that change has passed.
  gates: unread(
    narrowedMany(
      ClusterMachineConfigStatus,
      LABEL_CLUSTER,
      (spec) => Boolean(spec?.gate && spec.lastChange),
    ),
  ),
  volumes: unread(many(MachineVolumeStatus, LABEL_CLUSTER)),
  survey: unread(narrowed(ClusterSurvey, (spec) => spec?.network)),
  others: lookup(KubernetesUpgradeManifestStatus, TalosSecurityState),
  node: NODE_SOURCES,
  claims: CLAIM_SOURCES,
  links: LINK_SOURCES,
  connectivity: CONNECTIVITY_SOURCES,
  listed: LISTED_SOURCES,
};

type MemberRisks = Memo<ResourceType, Risk[]>;

/** By cluster and machine. Each step of a rollout asks again about all machines that still wait. */
const LAST_RISKS = new WeakMap<object, Map<string, MemberRisks>>();

async function readMemberRisks(id: string, reader: Reader): Promise<Risk[]> {
  const member = await reader.find(ClusterMachine, id);
  const config = (await reader.find(ClusterMachineConfig, id))?.spec.data;
  const status = await reader.find(ClusterMachineConfigStatus, id);
  // A leaving machine often loses its patches, and gets no further configuration.
  const node = await reader.find(MachineSetNode, id);
  if (!member || !config || isBeingRemoved(member.metadata, node?.metadata)) return [];
  const drift = status?.spec.drift;
  return drift && isApplied(config, status)
    ? [driftRisk(drift)]
    : await readConfigRisks(member, config, status, reader);
}

/** For a Cluster: the risks of the configurations that its machines have not received yet. */
export const PENDING_CONFIG_RISKS: Input<TypesOf<typeof OF_MEMBERS>, LocatedRisk[]> = {
  mapped: mappedOf(OF_MEMBERS),
  async read(cluster, reader) {
    const [last, next] = [LAST_RISKS.get(cluster.metadata), new Map<string, MemberRisks>()];
    for (const { metadata: { id } } of await OF_MEMBERS.members.read(cluster, reader)) {
      const config = (await reader.find(ClusterMachineConfig, id))?.spec.data;
      const status = await reader.find(ClusterMachineConfigStatus, id);
      if (config === undefined || isApplied(config, status) && !status?.spec.drift) continue;
      await longLoops.pause();
      next.set(id, await memoize(last?.get(id), reader, (each) => readMemberRisks(id, each)));
    }
    LAST_RISKS.set(cluster.metadata, next);
    return [...next].flatMap(([id, { value }]) => value.map((risk) => ({ risk, machines: [id] })));
  },
};
