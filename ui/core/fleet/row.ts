// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decodes the batches of the fleet subscription into a sorted list with one row per machine.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import { type FleetBatch, MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { describeVersion } from "../../../resources/cluster/running_versions.ts";
import type { Accumulator } from "../connection/live.ts";
import { withLocalTimes } from "../text/format.ts";
import { compareNames } from "../text/order.ts";

/** Indexed by the protobuf enum value. */
const STATES = ["running", "changing", "attention", "offline", "free"] as const;

/** The overall state of a machine. */
export type MachineState = typeof STATES[number];

/** All states, most severe first. */
export const STATES_BY_SEVERITY: readonly MachineState[] = [
  "attention",
  "offline",
  "changing",
  "free",
  "running",
];

const STATE_WORDS: Readonly<Record<MachineState, string>> = {
  running: "ready",
  changing: "changing",
  attention: "action required",
  offline: "disconnected",
  free: "maintenance",
};

/** Returns the name that the CLI uses for a state. */
export function stateWord(state: MachineState): string {
  return STATE_WORDS[state];
}

/** The state of a machine in a word: its stage while it changes, or else what a user requested. */
export function statusWordOf(row: MachineRow): string {
  const { state, stage, cordon, isRebootRequested } = row;
  if (row.isOutOfService && state === "changing") {
    // Its reason says that it is out of service, also while it reboots or is off.
    return stage === "drained" ? "out of service" : stage;
  }
  const request = cordon || isRebootRequested && "reboot pending";
  // A machine that is disconnected counts as changing only during a planned reboot.
  const activity = stage === "disconnected" ? "rebooting" : stage === "ready" ? request : stage;
  return (state === "changing" ? activity : state === "running" && request) || stateWord(state);
}

/** A machine's reason, with its host name in place of the placeholder that groups equal reasons. */
export function reasonOf({ reason, name }: MachineRow): string {
  return withLocalTimes(reason).replaceAll("<machine>", () => name);
}

/** The Talos version of a machine, such as "1.12.11 → 1.13.9" until it is upgraded. */
export function talosOf({ talos, targetTalos }: MachineRow): string {
  return describeVersion(talos, targetTalos || talos);
}

/** The clusters in which a configuration change or a reboot is not complete. */
export function listClustersInRollout(rows: readonly MachineRow[]): string[] {
  const open = rows.filter(({ isInRollout, isRebootRequested }) =>
    isInRollout || isRebootRequested
  );
  return [...new Set(open.map(({ cluster }) => cluster))].sort(compareNames);
}

type Labels = Readonly<Record<string, string>>;

/** One machine. Immutable: a change creates a new object. */
export interface MachineRow {
  readonly id: string;
  /** Its host name, or else its ID. */
  readonly name: string;
  readonly cluster: string;
  readonly set: string;
  readonly role: "control plane" | "worker" | "";
  readonly state: MachineState;
  readonly stage: string;
  readonly reason: string;
  readonly sinceMs: number;
  readonly talos: string;
  /** Empty unless it is to be upgraded to another version. */
  readonly targetTalos: string;
  readonly provider: string;
  /** Separated by spaces. */
  readonly addresses: string;
  readonly serial: string;
  readonly isConnected: boolean;
  /** Also true while a change waits for its turn. */
  readonly isReady: boolean;
  readonly isLocked: boolean;
  readonly isReplacing: boolean;
  readonly isRemovalCancelable: boolean;
  readonly isAvailable: boolean;
  /** Empty while its node takes new pods and no drain is requested. */
  readonly cordon: "" | "cordoned" | "drain pending" | "draining" | "drained";
  readonly isRebootRequested: boolean;
  /** It waits for a new configuration, gets it or tests it. */
  readonly isInRollout: boolean;
  /** Its `reason` says why, and who has decided that. */
  readonly isOutOfService: boolean;
  /** Has no inherited properties, because a label may have any name. */
  readonly labels: Labels;
}

/**
 * Refers to a machine without importing its type, whose schema is too large for the initial bundle.
 */
export function machineRef({ id }: { readonly id: string }): Ref {
  return { namespace: "default", type: "MachineStatuses.omni.sidero.dev", id };
}

/**
 * An empty prototype for label objects. Objects with a null prototype are several times slower to
 * iterate.
 */
const NOTHING: object = Object.create(null);

/** Returns a function that reads the next row's labels. Rows with equal labels share one object. */
function labelReader({ strings, labels: indexes }: FleetBatch): (count: number) => Labels {
  const shared = new Map<string, Labels>();
  const keys = strings.map((pair) => pair.slice(0, pair.indexOf("=")));
  const values = strings.map((pair) => pair.slice(pair.indexOf("=") + 1));
  let end = 0;
  return (count) => {
    const own = indexes.slice(end, end += count);
    const name = own.join();
    const known = shared.get(name);
    if (known !== undefined) return known;
    const labels: Record<string, string> = Object.create(NOTHING);
    for (const index of own) labels[keys[index] ?? ""] = values[index] ?? "";
    shared.set(name, labels);
    return labels;
  };
}

function cordonOf(flags: number): MachineRow["cordon"] {
  if (flags & MachineFlag.DRAINED) return "drained";
  const isCordoned = (flags & MachineFlag.CORDONED) !== 0;
  if (flags & MachineFlag.DRAIN_REQUESTED) return isCordoned ? "draining" : "drain pending";
  return isCordoned ? "cordoned" : "";
}

function readRows(batch: FleetBatch): MachineRow[] {
  const readLabels = labelReader(batch);
  const text = (index = 0): string => batch.strings[index] ?? "";
  return batch.ids.map((id, at) => {
    const flags = batch.flags[at] ?? 0;
    const cluster = text(batch.cluster[at]);
    return {
      id,
      name: batch.names[at] || id,
      cluster,
      set: text(batch.set[at]),
      role: cluster === "" ? "" : flags & MachineFlag.CONTROL_PLANE ? "control plane" : "worker",
      state: STATES[batch.state[at] ?? 0] ?? "changing",
      stage: text(batch.stage[at]),
      reason: text(batch.reason[at]),
      sinceMs: (batch.since[at] ?? 0) * 1000,
      talos: text(batch.talos[at]),
      targetTalos: text(batch.targetTalos[at]),
      provider: text(batch.provider[at]),
      addresses: batch.addresses[at] ?? "",
      serial: batch.serials[at] ?? "",
      isConnected: (flags & MachineFlag.CONNECTED) !== 0,
      isReady: (flags & MachineFlag.READY) !== 0 && (flags & MachineFlag.CONNECTED) !== 0,
      isLocked: (flags & MachineFlag.LOCKED) !== 0,
      isReplacing: (flags & MachineFlag.REPLACING) !== 0,
      isRemovalCancelable: (flags & MachineFlag.REMOVAL_CANCELABLE) !== 0,
      isAvailable: (flags & MachineFlag.AVAILABLE) !== 0,
      cordon: cordonOf(flags),
      isRebootRequested: (flags & MachineFlag.REBOOT_REQUESTED) !== 0,
      isInRollout: (flags & MachineFlag.IN_ROLLOUT) !== 0,
      isOutOfService: (flags & MachineFlag.OUT_OF_SERVICE) !== 0,
      labels: readLabels(batch.labelCounts[at] ?? 0),
    };
  });
}

/** Keeps the rows sorted by name. Sorts only when a machine is added, renamed or removed. */
export function beginFleet(): Accumulator<readonly MachineRow[]> {
  const indexes = new Map<string, number>();
  let rows: MachineRow[] = [];
  let isSorted = true;
  return {
    take(content) {
      if (content.case !== "fleet") return;
      for (const id of content.value.removed) if (indexes.delete(id)) isSorted = false;
      for (const row of readRows(content.value)) {
        const at = indexes.get(row.id) ?? rows.length;
        isSorted &&= rows[at]?.name === row.name;
        indexes.set(row.id, at);
        rows[at] = row;
      }
    },
    value() {
      if (!isSorted) {
        if (rows.length > indexes.size) rows = rows.filter(({ id }, at) => indexes.get(id) === at);
        rows.sort((a, b) => compareNames(a.name, b.name) || (a.id < b.id ? -1 : 1));
        rows.forEach(({ id }, at) => indexes.set(id, at));
      }
      isSorted = true;
      return rows.slice();
    },
  };
}
