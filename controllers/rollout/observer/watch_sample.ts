// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the machines that the observer keeps polling after the rollout of a patch. The sample does
 * not grow with the cluster.
 *
 * A baseline describes one boot with one configuration and its pods. So a machine leaves the sample
 * when it reboots, is drained or gets another configuration. A newer patch adds it again.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type AppliedPatchesSpec,
  type WatchedMachine,
  WatchedMachineSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { patchOfVersion, sharesVersion } from "../../../resources/config/patch_versions.ts";
import { WATCH_MS } from "./phases.ts";
import { type MachineObservationSpec } from "../../../proto/gen/batuta/observation_pb.ts";

/** Of the machines of one set with one change, the first and the latest are watched. */
const [FIRST, LATEST] = [3, 2];
/** The most changed machines of a cluster that are watched. */
const MAX_CHANGED = 12;
/** A machine of the cluster. */
export interface Member {
  readonly set: string;
  readonly applied: AppliedPatchesSpec;
  readonly observation?: MachineObservationSpec | undefined;
  readonly isReady: boolean;
  /** Since when it reports that it is not ready. */
  readonly unreadySinceMs?: number | undefined;
  /** The conditions and diagnostics that are at fault on it, whatever their cause. */
  readonly problems?: readonly string[] | undefined;
  /** Since when the server cannot reach it. */
  readonly silentSinceMs?: number | undefined;
  /** It has a configuration that has not passed the health gate, or is about to get one. */
  readonly isInGate: boolean;
  /** It is being drained, rebooted, upgraded or removed. */
  readonly isDisrupted: boolean;
  readonly isRolledBack: boolean;
  /** Another tool has changed its configuration. */
  readonly hasDrift?: boolean;
  /** In the health gate: the versions of the patches that it has got, and its slot. */
  readonly changes: readonly string[];
  readonly slot?: MachineSlot | undefined;
}

/** The state of the cluster. */
export interface SampleFacts {
  readonly members: ReadonlyMap<string, Member>;
  /** The present boots of the machines in the stored sample. */
  readonly boots: ReadonlyMap<string, string>;
  readonly nowMs: number;
}

/** The UUID of a watched machine. */
export function machineOf({ slot }: WatchedMachine): string {
  return slot?.machine ?? "";
}

/** The next sample, oldest first. */
export function updateSample(
  stored: readonly WatchedMachine[],
  facts: SampleFacts,
): WatchedMachine[] {
  const kept = stored.flatMap((entry) => follow(entry, facts) ?? []);
  const rolling = [...new Set(facts.members.values().flatMap(({ changes }) => changes))];
  const until = timestampFromMs(facts.nowMs + WATCH_MS);
  return withNewChanges(kept, facts)
    .map((entry) => ({
      ...entry,
      until: sharesVersion(entry.changes, rolling) ? undefined : entry.until ?? until,
    }))
    .filter(({ until }) => until === undefined || facts.nowMs < instantMs(until));
}

/** Whether another machine has gone down since a baseline was taken, is drained, or tests another change. */
export function isDisturbed(
  { slot, changes }: WatchedMachine,
  members: SampleFacts["members"],
): boolean {
  const patches = changes.map(patchOfVersion);
  const hasOtherChange = (other: Member): boolean =>
    other.changes.length === 0
      // A new version of Kubernetes or a new CA changes no patch.
      ? !other.isRolledBack && Boolean(other.applied.pending && other.applied.passed)
      : !(other.isRolledBack
        ? sharesVersion(other.changes.map(patchOfVersion), patches)
        : sharesVersion(other.changes, changes));
  return members.values().some((other) =>
    (other.silentSinceMs ?? -Infinity) >= instantMs(slot?.since) || other.isDisrupted ||
    hasOtherChange(other)
  );
}

/** The entry of a machine that is still as its baseline describes it. */
function follow(entry: WatchedMachine, facts: SampleFacts): WatchedMachine | undefined {
  const id = machineOf(entry);
  const [member, boot = ""] = [facts.members.get(id), facts.boots.get(id)];
  if (member === undefined) return undefined;
  if (member.applied.configSha256 !== entry.configSha256) return undefined;
  const isBusy = member.isInGate || member.isDisrupted;
  if (entry.boot === "") return isBusy ? entry : { ...entry, boot };
  return isBusy || boot !== "" && boot !== entry.boot ? undefined : entry;
}

/** Adds the machines in the health gate. Only their slots have the baseline from before the change. */
function withNewChanges(before: readonly WatchedMachine[], facts: SampleFacts): WatchedMachine[] {
  const numberOf = (slot: MachineSlot | undefined): number => Number(slot?.number ?? 0);
  const starting = [...facts.members.values()]
    .filter(({ changes, slot, isRolledBack }) => changes.length > 0 && slot && !isRolledBack)
    .sort((a, b) => numberOf(a.slot) - numberOf(b.slot));
  let sample = [...before];
  for (const { slot, changes, set, applied: { configSha256 } } of starting) {
    if (sample.some((entry) => machineOf(entry) === slot?.machine)) continue;
    const peers = sample.filter((entry) =>
      facts.members.get(machineOf(entry))?.set === set && sharesVersion(entry.changes, changes)
    );
    if (peers.length >= FIRST + LATEST) {
      if (numberOf(slot) < numberOf(peers.at(-1)?.slot)) continue;
      const oldest = peers[FIRST];
      sample = sample.filter((entry) => entry !== oldest);
    }
    if (sample.length >= MAX_CHANGED) {
      // A machine in the health gate would be added again at once.
      const oldest = sample.find((entry) => entry.boot !== "");
      if (oldest === undefined) continue;
      sample = sample.filter((entry) => entry !== oldest);
    }
    sample.push(create(WatchedMachineSchema, { slot, changes: [...changes], configSha256 }));
  }
  return sample;
}
