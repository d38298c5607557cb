// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells whether anything but one machine's own change has happened in its cluster since a baseline.
 *
 * A health check judges the whole cluster, so its failure proves that change wrong only if nothing
 * has. What has happened does not matter: every difference makes the failure uncertain.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Metadata, type Resource } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { HealthCheckBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { memberStateOf } from "../../../resources/cluster/member_state.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

/** The inputs of this module's functions. */
export const OTHER_CHANGE_SOURCES = lookup(
  ClusterDisruptions,
  ClusterMachineStatus,
  Link,
  MachineDisruption,
  MachineRolloutStatus,
);

type Reader = ReaderOf<{ sources: typeof OTHER_CHANGE_SOURCES }>;

type Member = Resource<typeof ClusterMachineStatus>;

/** The machine that is changed. */
export interface ChangedMachine {
  readonly machine: string;
  readonly cluster: string;
}

async function listOthers({ machine, cluster }: ChangedMachine, reader: Reader): Promise<Member[]> {
  const members = await reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: cluster } });
  return members.filter(({ metadata }) => metadata.id !== machine);
}

/** A check notices a failure late, so a cluster with a failed machine is still changing. */
function isFailing(member: Member): boolean {
  const state = memberStateOf(member);
  return state === "failed" || state === "serving" && member.spec.silentSince !== undefined;
}

/** A hash of the other members, with their boots and their states, and of all drains but that of the change. */
export async function hashOtherMachines(changed: ChangedMachine, reader: Reader): Promise<string> {
  const { machine, cluster } = changed;
  const lines: string[] = [];
  for (const member of await listOthers(changed, reader)) {
    const { metadata: { id }, spec: { ready, silentSince } } = member;
    const boot = (await reader.find(Link, id))?.spec.nodePublicKey;
    lines.push(`${id} ${boot} ${memberStateOf(member)} ${ready} ${silentSince === undefined}`);
  }
  for (const grant of (await reader.find(ClusterDisruptions, cluster))?.spec.grants ?? []) {
    if (grant.machine === machine && grant.purpose !== Purpose.DRAIN) continue;
    const step = (await reader.find(MachineDisruption, grant.machine))?.spec.step;
    lines.push(`${grant.disruption} ${grant.machine} ${step}`);
  }
  return createHash("sha256").update(lines.sort().join("\n")).digest("base64url").slice(0, 12);
}

/** Whether another machine fails, differs from the baseline, or has received a different change since. */
export async function hasOtherChange(
  changed: ChangedMachine,
  before: HealthCheckBaseline | undefined,
  reader: Reader,
): Promise<boolean> {
  if (before?.otherMachines !== await hashOtherMachines(changed, reader)) return true;
  if ((await listOthers(changed, reader)).some(isFailing)) return true;
  const [own, others] = [new Set<string>(), new Set<string>()];
  const labels = { [LABEL_CLUSTER]: changed.cluster };
  for (const { metadata, spec } of await reader.list(MachineRolloutStatus, { labels })) {
    for (const { change, phase, received, isSuperseded } of spec.rollouts) {
      const isRecent = instantMs(received) > instantMs(before.time) ||
        phase === Phase.VERIFYING && !isSuperseded;
      if (isRecent) (metadata.id === changed.machine ? own : others).add(keyOfChange(change));
    }
  }
  return !others.isSubsetOf(own);
}

/** Whether another machine of the set fails and waits for any change, or waits for the same one. */
export async function isSlotAwaited(
  changed: ChangedMachine,
  labels: Metadata["labels"],
  reader: Reader,
  by: "failing" | "any",
): Promise<boolean> {
  const recordsOf = async (id: string): Promise<MachineRollout[]> =>
    ((await reader.find(MachineRolloutStatus, id))?.spec.rollouts ?? [])
      .filter(({ isSuperseded, isSkipped, isHeld }) => !isSuperseded && !isSkipped && !isHeld);
  const open = (await recordsOf(changed.machine)).filter(({ phase }) => phase !== Phase.PASSED);
  const own = new Set(by === "any" ? open.map(({ change }) => keyOfChange(change)) : []);
  for (const member of await listOthers(changed, reader)) {
    if (member.metadata.labels[LABEL_MACHINE_SET] !== labels[LABEL_MACHINE_SET]) continue;
    const queued = (await recordsOf(member.metadata.id))
      .filter(({ phase }) => phase === Phase.QUEUED || phase === Phase.ROLLING_BACK);
    if (queued.some(({ change }) => isFailing(member) || own.has(keyOfChange(change)))) return true;
  }
  return false;
}
