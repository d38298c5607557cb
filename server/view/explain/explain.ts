// SPDX-License-Identifier: AGPL-3.0-or-later

/** Explains a resource as users see it: a machine as a whole, and a config patch by its machines. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { findingOfLostCluster } from "./lost_cluster.ts";
import { type Metadata, type Ref, refOf } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { findIdentityDoubt } from "../../../resources/link/identity.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { findHold, isPause } from "../../../resources/maintenance/hold.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { ClusterClockStatus } from "../../../resources/risk/independence.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { DeferredChangeSet } from "../../../resources/cluster/deferred_changes.ts";
import type { FilteredView } from "../filtered_view.ts";
import { listDrained } from "../../../resources/maintenance/drains.ts";
import { isConnected, machineFinder, type Row } from "../fleet/row.ts";
import type { Explanation } from "./explanation.ts";
import {
  findingOf,
  findingOfDns,
  findingOfDownWorkloads,
  findingOfHeldCommit,
  findingOfQuorum,
  findingOfRestore,
} from "./findings.ts";
import { ownerFinder } from "../remedies/owner.ts";
import { incidentOf } from "./incident.ts";
import { causesOf } from "./problems.ts";
import { describeResource } from "./render.ts";
import { declinedFinder, type DeclinedSource } from "./declined.ts";
import { type ExplainReader, MAX_DEPENDENTS, Walk } from "./walk.ts";
import { explainLasting, listAffected } from "./lasting.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";

/** The resources of one machine; all have its UUID as their ID. */
const MACHINE_PARTS = [ClusterMachine, MachineSetNode, MachineStatus, Machine, Link];
const MACHINE_TYPES = new Set<string>(
  [...MACHINE_PARTS, ClusterMachineStatus].map(({ type }) => type),
);

/** Creates the reader for one answer. `visible` is `state` as the caller may read it. */
export function createReader(
  state: StateView,
  visible: FilteredView,
  runtime: DeclinedSource,
  nowMs: number,
): ExplainReader {
  const controllers = new Map(
    listResources(state, Controller).map(({ metadata, spec }) => [metadata.id, spec]),
  );
  const findMachine = machineFinder(state, visible, nowMs);
  const findIncident = (machine: Row) => incidentOf(state, visible, machine);
  const findDeclined = declinedFinder(runtime, visible);
  const findOwner = ownerFinder(state, visible, nowMs);
  return {
    ...visible,
    ...{ controllers, nowMs, findMachine, findIncident, findDeclined, findOwner },
  };
}

/** Explains resources one after another, without repeating a resource. */
export class Explainer {
  readonly #reader: ExplainReader;
  readonly #walk: Walk;
  /** By cluster, because that finding reads all of its machines. */
  readonly #lost = new Map<string, Explanation[]>();

  constructor(reader: ExplainReader) {
    this.#reader = reader;
    this.#walk = new Walk(reader);
  }

  /** Leaves out hidden resources and idle machines of a group, and those beyond the limit. */
  async explainAll(refs: readonly Ref[]): Promise<{ trees: Explanation[]; omitted: number }> {
    const trees: Explanation[] = [];
    let omitted = 0;
    for (const ref of refs) {
      await longLoops.pause();
      const machine = MACHINE_TYPES.has(ref.type) ? this.#reader.findMachine(ref.id) : undefined;
      const lasting = this.#lasting(ref, machine);
      const explain = async (): Promise<void> => {
        const tree = await this.explain(ref);
        trees.push({ ...tree, because: [...lasting, ...tree.because] });
      };
      if (refs.length === 1) await explain();
      else if (this.#walk.isSpent || this.#reader.look(ref) === "hidden") omitted++;
      else if (machine === undefined || machine.cause || lasting.length > 0) await explain();
    }
    return { trees, omitted };
  }

  #lasting({ type, id }: Ref, machine: Row | undefined): Explanation[] {
    const reader = this.#reader;
    const rows = type === Cluster.type
      ? listAffected(reader, id).map(reader.findMachine)
      : [machine];
    const held = type === Cluster.type ? this.#ofCluster(id, findingOfHeldCommit) : [];
    return [...held, ...rows.flatMap((row) => explainLasting(reader, row))];
  }

  /** Has no lasting problems and no held commit, because they stop no operation. */
  async explain(ref: Ref): Promise<Explanation> {
    const stored = this.#reader.look(ref);
    if (typeof stored !== "string" && ref.type === ConfigPatch.type) {
      return await this.#patch(ref, stored.metadata);
    }
    if (ref.type === Cluster.type) return await this.#cluster(ref);
    if (!MACHINE_TYPES.has(ref.type)) return await this.#withSource(ref);
    const machine = stored === "missing" ? undefined : this.#reader.findMachine(ref.id);
    if (machine !== undefined) return await this.#machine(machine);
    const refusal = this.#findRefusal(ref.id);
    const tree = await this.#walk.resource(ref);
    return refusal === undefined ? tree : { ...tree, because: [this.#leaf(ref.id, refusal)] };
  }

  /** No controller waits for a finished drain, a refused member, a lost quorum, a restore or DNS. */
  async #cluster(ref: Ref): Promise<Explanation> {
    const tree = await this.#withSource(ref);
    const drained = listDrained(peekResource(this.#reader, ClusterDisruptions, ref.id)?.spec)
      .filter((id) => this.#reader.findMachine(id)?.stage === "drained")
      .map((id) => ({
        ...this.#leaf(id, reasonOfDrain(this.#reader.findMachine(id)?.cause)),
        ref: refOf(MachineStatus, id),
      }));
    // Auto-repair waits at its rules, and a template's sync at its remaining changes.
    const requests: Explanation[] = [];
    for (const type of [ClusterMaintenance, DeferredChangeSet]) {
      const request = refOf(type, ref.id);
      if (this.#reader.peek(request)) requests.push(await this.#walk.resource(request));
    }
    const unawaited = [
      ...requests.filter(({ because }) => because.length > 0),
      ...this.#ofCluster(ref.id, findingOfQuorum),
      ...this.#ofCluster(ref.id, findingOfLostCluster),
      ...this.#ofCluster(ref.id, findingOfRestore),
      ...this.#ofCluster(ref.id, findingOfDns),
      ...this.#ofCluster(ref.id, findingOfDownWorkloads),
      ...this.#refusedMembers(ref.id),
      ...drained,
    ];
    return { ...tree, because: [...tree.because, ...unawaited] };
  }

  #ofCluster(cluster: string, find: typeof findingOfQuorum): Explanation[] {
    const finding = find(this.#reader, cluster);
    if (finding === undefined) return [];
    return [{ text: finding.reason.message, ref: refOf(Cluster, cluster), because: [], finding }];
  }

  #refusedMembers(cluster: string): Explanation[] {
    return this.#reader.snapshot(JoinRefusal).flatMap(({ metadata: { id } }) => {
      const machine = this.#reader.findMachine(id);
      if (machine?.cluster !== cluster) return [];
      // While a member is connected, only a second machine that claims its identity is refused.
      const [refusal, sinceMs] = isConnected(machine)
        ? [findIdentityDoubt(peekResource(this.#reader, Link, id)), undefined]
        : [this.#findRefusal(id), machine.sinceMs];
      if (refusal === undefined) return [];
      return { ...this.#leaf(id, refusal, sinceMs), ref: refOf(MachineStatus, id) };
    });
  }

  /** A controller waits at its primary resource, so that also explains its status. */
  async #withSource(ref: Ref): Promise<Explanation> {
    const tree = await this.#walk.resource(ref);
    const writer = this.#reader.controllers.get(this.#reader.peek(ref)?.metadata.owner ?? "");
    if (writer?.primary === undefined || writer.primaryLabel !== "") return tree;
    const { namespace, type } = writer.primary;
    const source = await this.#walk.resource({ namespace, type, id: ref.id });
    return source.because.length > 0 ? { ...tree, because: [...tree.because, source] } : tree;
  }

  async #machine(machine: Row): Promise<Explanation> {
    const { id, name, stage, cause, state, sinceMs } = machine;
    const because: Explanation[] = [];
    for (const type of MACHINE_PARTS) {
      if (typeof this.#reader.look(refOf(type, id)) === "string") continue;
      const part = await this.#walk.resource(refOf(type, id));
      if (part.because.length > 0) because.push(part);
    }
    const tree = {
      text: `machine "${name || id}": ${stage}`,
      ref: refOf(MachineStatus, id),
      because,
    };
    const refusal = state === MachineState.NEEDS_YOU
      ? this.#findRefusal(id)
      : findIdentityDoubt(peekResource(this.#reader, Link, id));
    for (
      const reason of [this.#findClockFault(machine), this.#findPause(machine), refusal ?? cause]
    ) {
      if (reason === undefined) continue;
      if (
        causesOf(tree).some((known) =>
          known.reason.code === reason.code ||
          known.wait?.reason === reason.message && known.reason.severity === reason.severity
        )
      ) continue;
      because.unshift(this.#leaf(id, reason, reason === cause ? sinceMs : undefined));
    }
    if (cause !== undefined && machine.cluster !== "") {
      because.push(...this.#ofCluster(machine.cluster, findingOfQuorum));
      because.push(...this.#lost.getOrInsertComputed(
        machine.cluster,
        (cluster) => this.#ofCluster(cluster, findingOfLostCluster),
      ));
    }
    return tree;
  }

  /** A pause also blocks changes that have no wait at the machine yet, such as a queued upgrade. */
  #findPause({ id, cluster, state, cause }: Row): Reason | undefined {
    const { nowMs } = this.#reader;
    const hold = findHold(peekHolds(this.#reader, cluster), "request", { nowMs, machine: id });
    const hasChange = state === MachineState.CHANGING || state === MachineState.RUNNING &&
        cause !== undefined && cause.code !== DisruptionReason.MachineDrained.code;
    return isPause(hold) || hasChange ? hold?.blocker : undefined;
  }

  #findClockFault({ id, name, cluster }: Row): Reason | undefined {
    const error = peekResource(this.#reader, ClusterClockStatus, cluster)?.spec.unconfirmed[id];
    return error === undefined ? undefined : IndependenceReason.ClockUnconfirmed(name || id, error);
  }

  #findRefusal(id: string): Reason | undefined {
    const spec = peekResource(this.#reader, JoinRefusal, id)?.spec;
    return spec && storedReason(spec.code, spec.reason);
  }

  async #patch(ref: Ref, { labels }: Metadata): Promise<Explanation> {
    const own = await this.#walk.resource(ref);
    const because = [...own.because];
    const parents = [["cluster", Cluster, LABEL_CLUSTER], [
      "machine set",
      MachineSet,
      LABEL_MACHINE_SET,
    ]] as const;
    for (const [kind, type, label] of parents) {
      const id = labels[label];
      if (id === undefined || this.#reader.look(refOf(type, id)) !== "missing") continue;
      because.push(this.#leaf(ref.id, ClusterReason.ParentNotFound(kind, id)));
    }
    for (const id of this.#machinesOfPatch(labels)) {
      if (because.length >= MAX_DEPENDENTS) break;
      await longLoops.pause();
      const machine = this.#reader.findMachine(id);
      if (machine?.cause !== undefined) because.push(await this.#machine(machine));
    }
    return { text: describeResource(ref), ref, because };
  }

  #machinesOfPatch(labels: Metadata["labels"]): string[] {
    const machine = labels[LABEL_CLUSTER_MACHINE] ?? labels[LABEL_MACHINE];
    if (machine !== undefined) return [machine];
    const label = LABEL_MACHINE_SET in labels ? LABEL_MACHINE_SET : LABEL_CLUSTER;
    return listResources(this.#reader, ClusterMachine, { [label]: labels[label] ?? "" }).map((
      { metadata },
    ) => metadata.id);
  }

  #leaf(id: string, reason: Reason, sinceMs?: number): Explanation {
    const finding = findingOf(this.#reader.findMachine, id, reason);
    return { text: finding.reason.message, because: [], finding: { ...finding, sinceMs } };
  }
}

function reasonOfDrain(cause: Reason | undefined): Reason {
  return cause?.code === MachineReason.MachineOutOfService.code
    ? cause
    : DisruptionReason.MachineDrained();
}
