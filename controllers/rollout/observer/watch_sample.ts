// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the machines that are watched after their health gate, and the unchanged ones that they
 * are compared with. The sample does not grow with the cluster.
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
import {
  hasVersion,
  patchOfVersion,
  sharesVersion,
} from "../../../resources/config/patch_versions.ts";

/** Changed machines are watched for this long after the last one has passed the health gate. @limit Rollouts */
const WATCH_MS = 10 * 60_000;

/** Of the machines of one set with one change, the first and the latest are watched. */
const [FIRST, LATEST] = [3, 2];
/** The most changed machines of a cluster that are watched. */
const MAX_CHANGED = 12;
/** How many unchanged workers, and how many unchanged control planes, are watched. */
const MAX_UNCHANGED = 2;

/** A machine of the cluster. */
export interface Member {
  readonly set: string;
  readonly isControlPlane: boolean;
  readonly applied: AppliedPatchesSpec;
  readonly isReady: boolean;
  /** Since when the server cannot reach it. */
  readonly silentSinceMs?: number | undefined;
  /** It has a configuration that has not passed the health gate, or is about to get one. */
  readonly isInGate: boolean;
  /** It is being drained, rebooted, upgraded or removed. */
  readonly isDisrupted: boolean;
  readonly isRolledBack: boolean;
  /** In the health gate: the versions of the patches that it has got, and its slot. */
  readonly changes: readonly string[];
  readonly slot?: MachineSlot | undefined;
}

/** The state of the cluster. */
export interface SampleFacts {
  readonly members: ReadonlyMap<string, Member>;
  /** The present boots of the machines in the stored sample. */
  readonly boots: ReadonlyMap<string, string>;
  /** A suspect stays until its rollback has shown the cause. */
  readonly suspect?: string | undefined;
  readonly nowMs: number;
}

/** The UUID of a watched machine. */
export function machineOf({ slot }: WatchedMachine): string {
  return slot?.machine ?? "";
}

/** Whether a watched machine has got a change, as opposed to being compared with those. */
export function isChanged({ changes }: WatchedMachine): boolean {
  return changes.length > 0;
}

/** The next sample, without new unchanged machines. The changed ones are first, oldest first. */
export function updateSample(
  stored: readonly WatchedMachine[],
  facts: SampleFacts,
): WatchedMachine[] {
  const kept = stored.flatMap((entry) => follow(entry, facts) ?? []);
  const rolling = [...new Set(facts.members.values().flatMap(({ changes }) => changes))];
  const until = timestampFromMs(facts.nowMs + WATCH_MS);
  const changed = withNewChanges(kept.filter(isChanged), facts)
    .map((entry) => ({
      ...entry,
      until: sharesVersion(entry.changes, rolling) ? undefined : entry.until ?? until,
    }))
    .filter((entry) =>
      machineOf(entry) === facts.suspect || entry.until === undefined ||
      facts.nowMs < instantMs(entry.until)
    );
  const unchanged = kept.filter((entry) =>
    !isChanged(entry) && !changed.some((other) => machineOf(other) === machineOf(entry)) &&
    changed.some((other) => isComparable(machineOf(entry), other, facts))
  );
  return [...changed, ...unchanged];
}

/** Whether a machine has the role of a changed one, and lacks its change. */
export function isComparable(
  id: string,
  changed: WatchedMachine,
  { members }: Pick<SampleFacts, "members">,
): boolean {
  const member = members.get(id);
  return member !== undefined &&
    member.isControlPlane === members.get(machineOf(changed))?.isControlPlane &&
    !hasVersion(member.applied.passed, changed.changes);
}

/** Whether no watched machine but a suspect can be compared with a changed one. */
export function hasReachedAll(
  entry: WatchedMachine,
  sample: readonly WatchedMachine[],
  facts: Pick<SampleFacts, "members" | "suspect">,
): boolean {
  return isChanged(entry) &&
    !sample.some((other) =>
      machineOf(other) !== facts.suspect && isComparable(machineOf(other), entry, facts)
    );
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
    changes.length > 0 && hasOtherChange(other)
  );
}

/** The unchanged machines that the sample has room for. A rollout reaches the last ones last. */
export function selectUnchanged(sample: readonly WatchedMachine[], facts: SampleFacts): string[] {
  const watched = new Set(sample.map(machineOf));
  return [false, true].flatMap((isControlPlane) => {
    const own = sample.filter((entry) =>
      facts.members.get(machineOf(entry))?.isControlPlane === isControlPlane
    );
    const latest = own.findLast(isChanged);
    const room = MAX_UNCHANGED - own.filter((entry) => !isChanged(entry)).length;
    if (latest === undefined || room <= 0) return [];
    return [...facts.members].reverse().values().filter(([id, member]) =>
      !watched.has(id) && member.isReady && !member.isInGate && !member.isDisrupted &&
      member.applied.passed !== undefined && isComparable(id, latest, facts)
    ).take(room).map(([id]) => id).toArray();
  });
}

/** The entry of a machine that is still as its baseline describes it. */
function follow(entry: WatchedMachine, facts: SampleFacts): WatchedMachine | undefined {
  const id = machineOf(entry);
  const [member, boot = ""] = [facts.members.get(id), facts.boots.get(id)];
  if (member === undefined) return undefined;
  if (id === facts.suspect) return entry;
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
      const oldest = peers.slice(FIRST).find((entry) => machineOf(entry) !== facts.suspect);
      sample = sample.filter((entry) => entry !== oldest);
    }
    if (sample.length >= MAX_CHANGED) {
      // A machine in the health gate would be added again at once.
      const oldest = sample.find((entry) =>
        entry.boot !== "" && machineOf(entry) !== facts.suspect
      );
      if (oldest === undefined) continue;
      sample = sample.filter((entry) => entry !== oldest);
    }
    sample.push(create(WatchedMachineSchema, { slot, changes: [...changes], configSha256 }));
  }
  return sample;
}
