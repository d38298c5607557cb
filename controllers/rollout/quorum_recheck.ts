// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks etcd's quorum again right before a control plane is rebooted. Its rollout slot may be hours
 * old, and another member may have failed since.
 *
 * The etcd mutex is not needed: every other operation counts a slot holder as unavailable.
 *
 * @module
 */

import type { Reason } from "../../base/reason.ts";
import { group, lookup, type ReaderOf, unread } from "../../cosi/inputs.ts";
import type { Resource } from "../../cosi/resource.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { storedReason } from "../../resources/reasons/catalogue.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { regressions } from "../health/checks.ts";
import { HEALTH_SOURCES, type HealthGate } from "../health/gate.ts";
import { findTarget, OTHER_TARGETS } from "../talos/target.ts";
import { checkEtcd, type EtcdPort } from "./etcd_check.ts";
import type { SlotState } from "./slot_state.ts";

const INPUTS = { members: lookup(ClusterMachine), peers: OTHER_TARGETS, health: HEALTH_SOURCES };

/** Lets a `gather` call {@linkcode findQuorumRisk}. */
export const QUORUM_SOURCES = unread(group(INPUTS));

/** The interval between two checks while the quorum is at risk, in ms. */
export const QUORUM_POLL_MS = 2_000;

interface Checking {
  readonly talos: EtcdPort;
  readonly gate: Pick<HealthGate, "baseline">;
  readonly reader: ReaderOf<typeof INPUTS>;
  readonly signal: AbortSignal;
}

/**
 * Why a slot holder must not be rebooted now; absent if it may. A machine whose etcd stays down, or
 * that stays unhealthy after a change, always may: the reboot can be part of its fix.
 */
export async function findQuorumRisk(
  { metadata: { id, labels } }: Resource<typeof ClusterMachine>,
  { joinsEtcd, slot }: SlotState,
  { talos, gate, reader, signal }: Checking,
): Promise<Reason | undefined> {
  if (!joinsEtcd || slot === undefined) return undefined;
  const { findings, isSettled } = await gate.baseline(id, reader, signal);
  const isBroken = findings.some(({ check }) => check === "etcd") ||
    regressions(findings, slot.tolerated).some(({ check }) =>
      !["talos-api", "node"].includes(check)
    );
  // One failed check is no reason to risk the quorum.
  if (isBroken && isSettled) return undefined;
  const peers = await listControlPlanes(labels[LABEL_CLUSTER] ?? "", reader);
  const question = { kind: "leaves", machine: id, peers, slots: [] } as const;
  const refusal = await checkEtcd(talos, question, { signal });
  return refusal && storedReason(refusal.reasonCode, refusal.reason);
}

/** The connected control planes of a cluster. */
export async function listControlPlanes(
  cluster: string,
  reader: ReaderOf<typeof INPUTS>,
): Promise<TalosTarget[]> {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const peers: TalosTarget[] = [];
  for (const { metadata } of await reader.list(ClusterMachine, { labels })) {
    const machine = await reader.find(Machine, metadata.id);
    if (machine?.spec.connected === true) peers.push(await findTarget(machine, reader));
  }
  return peers;
}
