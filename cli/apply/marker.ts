// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the marks on the Nodes in step with the rollout. @module */

import { create } from "@bufbuild/protobuf";
import { isFailedPhase } from "../../controllers/rollout/observer/phases.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import type { LateFailure } from "../../proto/gen/batuta/incident_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../proto/gen/batuta/upgrade_pb.ts";
import { Probe_Result } from "../../proto/gen/batuta/verification_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ConfigVerification,
  RebootVerification,
} from "../../resources/config/config_verification.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { MachineObservation } from "../../resources/config/machine_observation.ts";
import { RolloutWatch } from "../../resources/config/rollout_watch.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { attempt } from "./ending.ts";
import { CORDONED, type Leftover, type Mark, type Signer, UNVERIFIED } from "./marks.ts";
import type { ApplyNode, ClusterRecords } from "./ports.ts";

/** All annotations of an object may have 256 KiB. */
const MAX_BASELINE = 64 * 1024;

interface Entry {
  readonly nodename: string;
  /** That of the last change. */
  mark?: Mark | undefined;
  /** The annotation; `null` if the Node has none, and absent if a write has failed. */
  stored: string | null | undefined;
  /** An earlier run has changed the node, and this one has not verified it. */
  isInherited: boolean;
  isCordoned: boolean;
  /** The last write. Those of one Node keep their order. */
  queue: Promise<unknown>;
}

/** The marks of all nodes, by their IDs. */
export interface Marker {
  /** Precedes each call that changes a node. Throws if the call must wait for its mark. */
  beforeChange(target: TalosTarget, installer?: string): Promise<void>;
  setCordoned(nodename: string, isCordoned: boolean): Promise<void>;
  /** Continues the marks of an earlier run. They stay until `forget`. */
  inherit(leftovers: readonly Leftover[]): void;
  forget(id: string): void;
  /** Unmarks the nodes that have passed, and marks those that fail again. Returns whether it could. */
  sync(): Promise<boolean>;
  /** Lifts the cordons of these nodes, if a run has set them. Returns whether it could. */
  uncordon(ids: readonly string[]): Promise<boolean>;
  /** The nodes that have got a call. */
  readonly changed: ReadonlySet<string>;
  listUnverified(): string[];
  listCordoned(): string[];
}

interface MarkerOptions {
  readonly state: StateView;
  readonly nodes: readonly ApplyNode[];
  readonly records: ClusterRecords;
  readonly signer: Signer;
  /** The hash of the files. */
  readonly files: string;
  /** The run has started without a Kubernetes API. */
  readonly isOptional: boolean;
}

function slotOf(state: StateView, id: string) {
  return listResources(state, MachineSetSlots).flatMap(({ spec }) => spec.slots)
    .find(({ machine }) => machine === id);
}

/** The failures after the health gate, including those of workloads, which leave a machine's phase. */
export function listLateFailures(state: StateView): LateFailure[] {
  return listResources(state, RolloutWatch).flatMap(({ spec }) => spec.failures);
}

/** Whether no operation is busy with a machine, and none has failed on it. */
export function hasPassed(state: StateView, id: string): boolean {
  const config = peekResource(state, ClusterMachineConfigStatus, id)?.spec;
  const { step = UpgradeStep.NONE, failure = "" } = peekResource(state, MachineUpgrade, id)?.spec ??
    {};
  return !config?.gate && step === UpgradeStep.NONE && failure === "" &&
    !isFailedPhase(peekResource(state, MachineObservation, id)?.spec.phase) &&
    !listLateFailures(state).some(({ machine }) => machine === id);
}

function baselineOf({ state, signer }: MarkerOptions, id: string, isUpgrade: boolean): string {
  const verification = isUpgrade
    ? peekResource(state, RebootVerification, id)
    : peekResource(state, ConfigVerification, id);
  const probes = verification?.spec.probes
    .filter(({ baseline }) => baseline === Probe_Result.PASSED)
    .map((probe) => ({ ...probe, result: Probe_Result.PENDING, message: "" })) ?? [];
  const { tolerated = [], baseline } = slotOf(state, id) ?? {};
  const { schema } = ConfigVerification;
  const whole = signer.sign(schema, create(schema, { probes, slot: { tolerated, baseline } }));
  return whole.length <= MAX_BASELINE
    ? whole
    : signer.sign(schema, create(schema, { slot: { tolerated } }));
}

/** A node is judged by what worked before its first unverified change, and an owed reboot stays. */
function nextMark(
  options: MarkerOptions,
  { machineId: id, boot }: TalosTarget,
  open: Mark | undefined,
  installer: string,
): Mark {
  const config = peekResource(options.state, ClusterMachineConfigStatus, id)?.spec;
  const reboots = installer !== "" || config?.preRebootBootId === boot;
  const owed = open?.boot === boot ? open : undefined;
  return {
    files: open?.files ?? options.files,
    boot: reboots || owed ? boot : "",
    from: owed?.from ?? (reboots && config?.clusterMachineConfigSha256 || ""),
    installer: installer || (owed?.installer ?? ""),
    baseline: open?.baseline ?? baselineOf(options, id, installer !== ""),
  };
}

export function createMarker(options: MarkerOptions): Marker {
  const { state, nodes, records } = options;
  const entries = new Map(nodes.map(({ id, nodename }): [string, Entry] => [
    id,
    { nodename, stored: null, isInherited: false, isCordoned: false, queue: Promise.resolve() },
  ]));
  const idsByName = new Map(nodes.map(({ id, nodename }) => [nodename, id]));
  const changed = new Set<string>();
  const entryOf = (id: string): Entry => {
    const entry = entries.get(id);
    if (entry === undefined) throw new TypeError(`The run has no machine "${id}"`);
    return entry;
  };
  const inTurn = (entry: Entry, work: () => Promise<void>): Promise<void> => {
    const done = entry.queue.then(work);
    entry.queue = done.catch(() => {});
    return done;
  };
  /** A node whose kubelet has never registered has nowhere to keep a mark. */
  const patch = (...call: Parameters<ClusterRecords["patchNode"]>): Promise<void> =>
    records.patchNode(...call).catch((error) => {
      if (codeOf(error) !== "notFound") throw error;
    });
  const store = async (entry: Entry, mark: Mark | undefined): Promise<void> => {
    const text = mark === undefined ? null : JSON.stringify(mark);
    if (text === entry.stored) return;
    entry.stored = undefined;
    await patch(entry.nodename, { annotations: { [UNVERIFIED]: text } });
    entry.stored = text;
  };
  const isOpen = (id: string, { mark, isInherited }: Entry): boolean =>
    mark !== undefined && (isInherited || !hasPassed(state, id));
  const cordon = async (entry: Entry, isCordoned: boolean): Promise<void> => {
    // The reply to a cordon may be lost.
    entry.isCordoned ||= isCordoned;
    const annotations = { [CORDONED]: isCordoned ? "true" : null };
    await (isCordoned ? records.patchNode : patch)(entry.nodename, { annotations, isCordoned });
    entry.isCordoned = isCordoned;
  };
  const all = async (calls: Iterable<Promise<void>>): Promise<boolean> =>
    (await Promise.all([...calls].map(attempt))).every((error) => error === undefined);
  const list = (test: (id: string, entry: Entry) => boolean): string[] =>
    [...entries].filter(([id, entry]) => test(id, entry)).map(([id]) => id);
  /** The slot under which each node got its last call. */
  const slots = new Map<string, bigint | undefined>();
  return {
    changed,
    beforeChange(target, installer = "") {
      const [id, entry] = [target.machineId, entryOf(target.machineId)];
      return inTurn(entry, async () => {
        const slot = slotOf(state, id)?.number;
        const continues = entry.isInherited || changed.has(id) && slots.get(id) === slot;
        entry.mark = nextMark(options, target, continues ? entry.mark : undefined, installer);
        const error = await attempt(store(entry, entry.mark));
        // The rollback of the only API server cannot store anything.
        if (error !== undefined && !options.isOptional && !changed.has(id)) throw error;
        changed.add(id);
        slots.set(id, slot);
      });
    },
    setCordoned(nodename, isCordoned) {
      const id = idsByName.get(nodename) ?? "";
      const entry = entries.get(id);
      // A drain also cordons a Node that a user has cordoned, which must stay so.
      const isForeign = isCordoned && !peekResource(state, MachineDisruption, id)?.spec.cordoned;
      // An unknown Node has got its name from the change.
      if (!entry || isForeign) return records.patchNode(nodename, { annotations: {}, isCordoned });
      return inTurn(entry, () => cordon(entry, isCordoned));
    },
    inherit(leftovers) {
      for (const { id, mark, isCordoned } of leftovers) {
        const entry = entryOf(id);
        entry.isCordoned ||= isCordoned;
        if (mark === undefined) continue;
        Object.assign(entry, { mark, isInherited: true, stored: JSON.stringify(mark) });
      }
    },
    forget(id) {
      Object.assign(entryOf(id), { isInherited: false }, !changed.has(id) && { mark: undefined });
    },
    sync: () =>
      all(
        [...entries].filter(([, { mark, stored }]) => mark !== undefined || stored !== null).map((
          [id, entry],
        ) => inTurn(entry, () => store(entry, isOpen(id, entry) ? entry.mark : undefined))),
      ),
    uncordon: (ids) =>
      all(
        ids.map(entryOf).filter(({ isCordoned }) => isCordoned)
          .map((entry) => inTurn(entry, () => cordon(entry, false))),
      ),
    listUnverified: () => list(isOpen),
    listCordoned: () => list((_, { isCordoned }) => isCordoned),
  };
}
