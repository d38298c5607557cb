// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides the host name and addresses of a machine, for the variables that its patches lack.
 *
 * A value never changes once it is assigned, and a machine that already runs keeps what it has. A
 * value is free again only when its machine is known to have lost its configuration.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type Content,
  listResources,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { addressesOf, parseAddressPool, placeInPool } from "../../../lib/lang/address_pool.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  currentAssignment,
  expandPattern,
  HOSTNAME,
  isHostname,
  MachineAssignment,
  membershipOf,
  variableSourcesOf,
} from "../../../resources/config/machine_assignment.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { namesOfMachine, plainName } from "../../../resources/machine/machine_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../../proto/gen/batuta/durability_pb.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { peekHolds } from "../../shared/holds.ts";

type Member = Resource<typeof ClusterMachine>;
type Spec = Content<typeof MachineAssignment>["spec"];

/** What the machine's assignment must be; `undefined` if it must not exist. */
export function planAssignment(state: StateView, id: string): Spec | undefined {
  const stored = peekResource(state, MachineAssignment, id);
  const member = peekResource(state, ClusterMachine, id);
  const missing = peekResource(state, ClusterMachineConfigPatch, id)?.spec.missingVariables ?? [];
  if (stored === undefined && missing.length === 0) return undefined;
  const status = peekResource(state, MachineStatus, id);
  const isReset = status?.spec.connected === true && status.spec.maintenance;
  if (member === undefined) {
    // A provider destroys its machine, which then never reports a reset.
    const isDestroyed = stored?.spec.isProvided && status === undefined;
    const isEmpty = Object.keys(stored?.spec.variables ?? {}).length === 0;
    return isReset || isDestroyed || isEmpty ? undefined : stored?.spec;
  }
  const isRunning = runsConfiguration(state, member);
  const isLeftOver = stored !== undefined && !currentAssignment(member.metadata, stored);
  if (isLeftOver && !isRunning && !isReset) return stored.spec;
  if (isLeftOver && !isRunning && missing.length === 0) return undefined;
  // A machine that has moved since the server's backup got other values in its new place.
  const isOutdated = isLeftOver && (!isRunning || isFoundAfterRestore(state, id));
  const variables = new Map(
    isOutdated ? [] : Object.entries(stored?.spec.variables ?? {}),
  );
  let reason: Reason | undefined;
  for (const name of member.metadata.phase === "running" ? missing : []) {
    const value = variables.get(name) ?? choose(state, member, name, [...variables.values()]);
    if (typeof value === "string") variables.set(name, value);
    else reason ??= value;
  }
  return {
    cluster: member.metadata.labels[LABEL_CLUSTER] ?? "",
    membership: membershipOf(member.metadata),
    variables: Object.fromEntries(variables),
    isProvided: status
      ? LABEL_MACHINE_REQUEST_SET in status.metadata.labels
      : !!stored?.spec.isProvided,
    reason: reason?.message ?? "",
    reasonCode: reason?.code ?? "",
  };
}

function isFoundAfterRestore(state: StateView, id: string): boolean {
  return peekResource(state, MachineRestoreCheck, id)?.spec.answer === Answer.MEMBER;
}

function runsConfiguration(state: StateView, { metadata: { id, labels } }: Member): boolean {
  const status = peekResource(state, ClusterMachineConfigStatus, id)?.spec;
  return Boolean(status?.clusterMachineConfigSha256 || status?.applyingSha256) ||
    isFoundAfterRestore(state, id) ||
    isImporting(peekResource(state, Cluster, labels[LABEL_CLUSTER] ?? "")?.metadata);
}

/** @param own The values of the machine's other variables. */
function choose(state: StateView, member: Member, name: string, own: string[]): string | Reason {
  const { id, labels } = member.metadata;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const source = variableSourcesOf(
    peekResource(state, Cluster, cluster)?.metadata,
    peekResource(state, MachineSet, labels[LABEL_MACHINE_SET] ?? "")?.metadata,
  ).get(name);
  const pool = name === HOSTNAME ? [] : parseAddressPool(source ?? "");
  if (source === undefined || typeof pool === "string") {
    return ConfigReason.MachineVariableMissing(
      name,
      "its machine set has no pattern or pool for it",
    );
  }
  if (runsConfiguration(state, member)) {
    const status = peekResource(state, MachineStatus, id)?.spec;
    const { hostname = "", addresses = [] } = !status?.maintenance && status?.network || {};
    const isFromBackup = isFoundAfterRestore(state, id) &&
      !peekResource(state, TalosSessionStatus, id)?.spec.connected;
    if (hostname === "" || isFromBackup) {
      return MachineReason.WaitingForMachineData("host name and addresses");
    }
    if (name === HOSTNAME) {
      return peekResource(state, ClusterMachineConfig, id)?.spec.hostname || hostname;
    }
    const at = (place: string) =>
      addresses.find((each) => !own.includes(each) && placeInPool(pool, each) === place);
    const kept = at("range") ?? at("subnet");
    if (kept !== undefined) return kept;
  }
  // The restored state does not know the values that were assigned after its backup.
  const hold = findHold(peekHolds(state, cluster), "trustState", { machine: id });
  if (hold !== undefined) return hold.blocker;
  const taken = takenBesides(state, member).union(new Set(own.map(keyOf)));
  if (name !== HOSTNAME) {
    return addressesOf(pool).find((each) => !taken.has(keyOf(each))) ??
      ConfigReason.AddressPoolExhausted(source.trim().slice(0, 200), holdersOf(state, pool));
  }
  // Each taken name rules out one number at most.
  for (let number = 1; number <= taken.size + 1; number++) {
    const hostname = expandPattern(source, cluster, number);
    if (isHostname(hostname) && !taken.has(keyOf(hostname))) return hostname;
  }
  const example = JSON.stringify(expandPattern(source, cluster, 1));
  return ConfigReason.MachineVariableMissing(name, `${example} is not a valid host name`);
}

/** An address without its prefix length, or a host name without its domain. */
function keyOf(value: string): string {
  const name = plainName(value.replace(/\/\d+$/, ""));
  return /^[\d.]+$|:/.test(name) ? name : name.split(".")[0] ?? "";
}

/** The names and addresses that other machines have, report or are about to get. */
function takenBesides(state: StateView, { metadata: { id, labels } }: Member): Set<string> {
  const isOther = ({ metadata }: { metadata: { id: string } }) => metadata.id !== id;
  const patches = listResources(state, ConfigPatch, {
    [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "",
  })
    .filter(({ metadata }) => (metadata.labels[LABEL_CLUSTER_MACHINE] ?? id) !== id);
  return new Set([
    ...listResources(state, MachineAssignment).filter(isOther)
      .flatMap(({ spec }) => Object.values(spec.variables)),
    ...listResources(state, MachineStatus).filter(isOther).flatMap(({ spec }) =>
      namesOfMachine(spec)
    ),
    // A machine that a restored state does not know reports nothing, but it has a tunnel and a node.
    ...listResources(state, Link).filter(isOther).map(({ spec }) =>
      spec.lastEndpoint.replace(/:\d+$/, "")
    ),
    ...listResources(state, KubernetesStatus).flatMap(({ spec }) =>
      spec.nodes.map(({ nodename }) => nodename)
    ),
    ...patches.flatMap(({ spec }) => spec.data.match(/[\w.:-]+/g) ?? []),
  ].map(keyOf));
}

/** Names the machines that keep an address of the pool although they are in no cluster. */
function holdersOf(state: StateView, pool: Parameters<typeof placeInPool>[0]): string {
  const holds = (id: string, addresses: readonly string[] = []) =>
    peekResource(state, ClusterMachine, id) === undefined &&
    addresses.some((each) => placeInPool(pool, each) === "range");
  const note = (what: string, verb: string, holders: readonly { metadata: { id: string } }[]) => {
    const ids = holders.map(({ metadata }) => metadata.id);
    if (ids[0] === undefined) return "";
    const command = `batuta ctl ${verb} ${sh`${ids[0]}`}`;
    return `; ${what}: ${listedNames(ids)} (if a machine will not return, run "${command}")`;
  };
  const assigned = listResources(state, MachineAssignment)
    .filter(({ metadata, spec }) => holds(metadata.id, Object.values(spec.variables)));
  const lost = listResources(state, MachineStatus)
    .filter(({ metadata, spec }) => !spec.connected && holds(metadata.id, spec.network?.addresses));
  return note(
    "removed without a reset, and still holding one",
    "delete machineassignment",
    assigned,
  ) +
    note("disconnected, and last seen with one", "machine delete", lost);
}
