// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk check of a machine configuration. @module */

import { withoutSecretVersions } from "../../../talos/config/secret_values.ts";
import type { Network } from "../network/description.ts";
import { cniPortsOf, findKubeProxyRisks } from "./network_rules.ts";
import type { Risk } from "../risk_decision.ts";
import { findConnectivityRisks, type ReportedNetwork } from "./connectivity.ts";
import { findFlagRisks } from "./flags.ts";
import { findFirewallRisks, findServerLockouts, type Peer } from "./firewall.ts";
import { findSubnetOverlaps, findUnmatchedSubnets, predictNodeIps } from "./node_addresses.ts";
import { findNodeRisks } from "./node_change.ts";
import type { NodeFacts } from "./node_facts.ts";
import { duplicateNameRisk } from "./node_name.ts";
import { findRemovalRisks } from "./removals.ts";
import { findRollbackRisks } from "./rollback_risks.ts";
import { findSettingRisks, RUNNING_FLANNEL } from "./settings.ts";
import { type ConfigSummary, summarizeRedacted } from "./summary.ts";
import { addressValueOf, type SharedValue, sharedValueRisk } from "./unique_values.ts";
import { keyOfValue, riskOfValue } from "./values.ts";
import {
  type ActualVolume,
  type ConfiguredVolumes,
  findUnsignedTpmRisks,
  findVolumeRisks,
} from "./volumes.ts";
import { findUnknownDocumentRisks } from "./unknown_documents.ts";

/** A configuration, and what its machine and cluster run now. */
export interface ConfigRiskFacts {
  readonly wanted: ConfigSummary;
  /** What the machine runs. For a new machine, what a similar member runs, if there is one. */
  readonly applied: ConfigSummary | undefined;
  /** Absent for a new machine. */
  readonly volumes?: {
    readonly applied: ConfiguredVolumes;
    readonly actual: ReadonlyMap<string, ActualVolume>;
  } | undefined;
  /** The redacted configuration before a change whose health gate the machine has not passed. */
  readonly beforeLastChange?: string | undefined;
  /** What the control planes run; absent until the cluster is bootstrapped. */
  readonly controlPlanes?: readonly ConfigSummary[] | undefined;
  readonly peers?: readonly Peer[];
  /** Absent if it has not been read. */
  readonly network?: Network | undefined;
  /** Flannel is disabled, but has not been deleted. */
  readonly runsFlannel?: boolean | undefined;
  readonly node?: NodeFacts;
  /** It decides the version of etcd. */
  readonly talosVersion?: string;
  /** Absent if only the configurations are known. */
  readonly reported?: ReportedNetwork | undefined;
  /** The wanted node name, if another member has or wants it. */
  readonly takenName?: string | undefined;
  /** The new addresses and IDs of the machine that another member has or wants. */
  readonly shared?: readonly SharedValue[];
  /** The machine has reported an image without a PCR signing key. */
  readonly isUnsigned?: boolean;
  /** The server makes the change by itself, so it is not excused as a user's revert. */
  readonly isRollback?: boolean;
}

function secretsOf(config: ConfigSummary | undefined): Set<string> {
  return new Set(config?.redacted.match(/\$\(secret:[\w.-]+@\d+\)/g));
}

/** A value that a machine runs already is no risk for it, but it would still break a new machine. */
function findValueRisks({ wanted, applied, volumes }: ConfigRiskFacts): Risk[] {
  const known = new Set(applied?.unusable.map(keyOfValue));
  const hasSameSecrets = secretsOf(wanted).isSubsetOf(secretsOf(applied));
  const isFatal = ({ isCertain }: Pick<Risk, "isCertain">) => isCertain && volumes === undefined;
  return [
    ...wanted.unusable.filter((value) => isFatal(value) || !known.has(keyOfValue(value))),
    ...wanted.unusableSecrets.filter((value) => isFatal(value) || !hasSameSecrets),
  ].map(riskOfValue);
}

/** A new machine may share a value that its set shares already, unless that is its node IP. */
function findSharingRisks(
  { wanted, applied, volumes, node, shared = [] }: ConfigRiskFacts,
): Risk[] {
  if (shared.length === 0) return [];
  const own = volumes && applied;
  const nodeIps = predictNodeIps(wanted.addressing, own?.addressing, node?.addresses ?? []);
  return shared.filter(({ value, holders }) =>
    holders <= 1 || !applied?.uniqueValues.includes(value) ||
    nodeIps.map(addressValueOf).includes(value)
  ).map(sharedValueRisk);
}

/** A rollback returns to a configuration that worked without the documents. */
function findRemovals({ wanted, applied, volumes, isRollback }: ConfigRiskFacts): Risk[] {
  if (!applied || !volumes || isRollback) return [];
  return findRemovalRisks(wanted.needed, applied.needed);
}

/** Lists the risks that the wanted configuration adds to those that the machine has already. */
export function findConfigRisks(facts: ConfigRiskFacts): Risk[] {
  const { wanted, applied, volumes, beforeLastChange, controlPlanes, peers = [] } = facts;
  const lockouts = volumes ? findVolumeRisks(wanted.volumes, volumes.applied, volumes.actual) : [];
  const isRevert = beforeLastChange !== undefined && beforeLastChange !== applied?.redacted &&
    withoutSecretVersions(beforeLastChange) === withoutSecretVersions(wanted.redacted) &&
    wanted.unusableSecrets.length === 0;
  if (isRevert && !facts.isRollback) return lockouts;
  const { isControlPlane } = wanted;
  const { node, takenName, network } = facts;
  const own = volumes && applied;
  const deployer = isControlPlane ? wanted : controlPlanes?.[0];
  const running = controlPlanes?.map(({ settings }) => settings).concat(
    facts.runsFlannel ? [RUNNING_FLANNEL] : [],
  );
  const risks = [
    ...lockouts,
    ...facts.isUnsigned
      ? findUnsignedTpmRisks(wanted.volumes, applied?.volumes, volumes !== undefined)
      : [],
    ...findValueRisks(facts),
    // A rollback restores settings that the machine has run.
    ...facts.isRollback ? [] : [
      ...findUnknownDocumentRisks(wanted.unknown, applied?.unknown, !own),
      ...findFlagRisks(wanted, applied, facts.talosVersion),
      ...findConnectivityRisks(wanted, applied ?? summarizeRedacted(""), facts.reported),
    ],
    ...facts.isRollback && own
      ? findRollbackRisks(wanted, {
        ...own,
        volumes: new Map([...own.volumes, ...volumes.applied]),
      })
      : [],
    ...takenName === undefined ? [] : [duplicateNameRisk(takenName)],
    ...findSharingRisks(facts),
    ...findRemovals(facts),
    ...own && node ? findNodeRisks(wanted, own, node) : [],
    ...findUnmatchedSubnets(wanted.addressing, own?.addressing, node?.addresses ?? []),
    ...findSubnetOverlaps(wanted.addressing, applied?.addressing),
    ...applied && running
      ? findSettingRisks(wanted.settings, applied.settings, running, network)
      : [],
    ...own && running ? findKubeProxyRisks(wanted, own, network) : [],
    // A new machine must not inherit a lockout from a similar member.
    ...findServerLockouts(wanted.firewall, own?.firewall, isControlPlane),
    ...findFirewallRisks(wanted.firewall, applied?.firewall, {
      isControlPlane,
      peers,
      cniPorts: cniPortsOf(network, deployer?.flannelPort),
    }),
  ];
  return [...new Map(risks.map((risk) => [risk.reason.code + risk.change, risk])).values()];
}
