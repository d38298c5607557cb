// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The context of a preview: the state before and after a batch of changes, and helpers to query it.
 *
 * @module
 */

import type { Reader } from "../../../lib/cosi/reader.ts";
import {
  type Metadata,
  type Ref,
  refOf,
  type Resource,
  type ResourceType,
} from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { notFound } from "../../../lib/cosi/state/rules.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import {
  type Content,
  decoded,
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  selectionOf,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import type { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isMove } from "../../../resources/cluster/node_move_rules.ts";
import { LABEL_CLUSTER, LABEL_MACHINE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import type { Overlay } from "../../api/overlay.ts";
import type { FilteredView } from "../filtered_view.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";

/** A change that passed validation. */
export interface AcceptedChange {
  /** The index of the change in the request. */
  readonly index: number;
  readonly ref: Ref;
  /** As the client sent it. An edit has the version that the client read, and a file has none. */
  readonly draft?: { readonly metadata: Metadata } | undefined;
}

/** The inputs of a preview. */
export interface PreviewContext {
  readonly before: StateView;
  /** The state after the changes. It also receives the resources that controllers would derive. */
  readonly after: Overlay;
  readonly made: readonly AcceptedChange[];
  readonly filteredView: Pick<FilteredView, "has" | "look">;
  readonly nowMs: number;
  /** The rollouts of the changes will pass the maintenance windows. */
  readonly isUrgent?: boolean;
  /** The workloads whose downtime will be accepted for those rollouts. */
  readonly acceptedWorkloads?: readonly string[];
  /** The time limit for generating configurations. */
  readonly generatingMs?: number;
  /** Set for a caller who may only plan: the clusters whose configurations are not generated. */
  readonly withheld?: ReadonlySet<string>;
  /** Reads a cluster's objects, tries a probe pod or a Job, and runs new health checks. */
  readonly kubernetes?:
    | Pick<KubernetesApi, "list" | "find" | "findProbeRefusal" | "validateJob" | "getFromService">
    | undefined;
  /** Stores the TalosExtensions of a version, unless they are fresh. */
  readonly fetchExtensions?: (talos: string) => Promise<void> | undefined;
  /** Yields to the event loop. Throws if the call was cancelled or has timed out. */
  pause(): Promise<void>;
}

/** The time that a rollout needs in one machine set. */
export interface SetDuration {
  readonly ms: number;
  /** Its machines wait for those of the other sets, by an order or by the disruption budget. */
  readonly isInSequence: boolean;
  /** The part of that time in which the other sets wait for its canary. */
  readonly canaryMs?: number;
}

/** A predicted effect; without a weight, it is a warning. */
export interface Effect {
  readonly ref: Ref;
  readonly text: string;
  readonly weight?: Weight;
  readonly machines?: readonly string[];
  readonly duration?: SetDuration;
  /** The workloads that hold a drain unless their downtime is accepted. */
  readonly atStake?: readonly string[];
  /** Set if the machines, all of one set, are taken down: why, and how many of them at once. */
  readonly disruption?: {
    readonly purpose: DisruptionPurpose;
    readonly atOnce: number;
    readonly limit: number;
    readonly isControlPlane: boolean;
  };
}

/** A machine of a cluster. */
export type Member = Resource<typeof ClusterMachine>;

/** Formats a count with its noun, such as "3 machines". */
export function counted({ length }: { readonly length: number }, one = "machine"): string {
  return `${length} ${one}${length === 1 ? "" : "s"}`;
}

/** Formats the rollout concurrency as the end of a sentence, such as ", 2 at a time". */
export function paceOf(limit: number, { length }: { readonly length: number }): string {
  return length < 2 ? "" : limit >= length ? ", all at once" : `, ${limit} at a time`;
}

/** The changes to some types. */
export function changesToTypes(
  { made }: PreviewContext,
  ...types: ResourceType[]
): AcceptedChange[] {
  return made.filter(({ ref }) => types.some(({ type }) => type === ref.type));
}

/** Returns a changed resource's metadata before and after the change, where the resource exists. */
export function metadataBeforeAndAfter({ before, after }: PreviewContext, ref: Ref): Metadata[] {
  return [before, after].flatMap((state) => state.peek(ref)?.metadata ?? []);
}

/** The clusters that changes to some types may concern, each with the last such change. */
export function clustersOf(context: PreviewContext, ...types: ResourceType[]): Map<string, number> {
  const clusters = new Map<string, number>();
  for (const { ref, index } of changesToTypes(context, ...types)) {
    const isNamed = types.some((type) =>
      type.type === ref.type && permissionsOf(type).cluster?.by === "id"
    );
    for (const { id, labels } of metadataBeforeAndAfter(context, ref)) {
      const member = context.before.peek(refOf(ClusterMachine, labels[LABEL_MACHINE] ?? id));
      for (
        const name of isNamed
          ? [id]
          : [labels[LABEL_CLUSTER], member?.metadata.labels[LABEL_CLUSTER]]
      ) {
        if (name && typeof context.filteredView.look(refOf(Cluster, name)) !== "string") {
          clusters.set(name, index);
        }
      }
    }
  }
  return clusters;
}

/** Lists the machines that are members of a cluster both before and after the changes, in their new sets. */
export function stayingIn({ before, after }: PreviewContext, cluster: string): Member[] {
  const stays = (type: ResourceType, id = ""): boolean =>
    after.peek(refOf(type, id))?.metadata.phase === "running";
  if (!stays(Cluster, cluster)) return [];
  return listResources(before, ClusterMachine, { [LABEL_CLUSTER]: cluster })
    .map((member) => {
      const isMoved = isMove(member.metadata, after.peek(member.metadata)?.metadata);
      return isMoved && peekResource(after, ClusterMachine, member.metadata.id) || member;
    })
    .filter(({ metadata: { id, labels } }) =>
      stays(MachineSetNode, id) && stays(MachineSet, labels[LABEL_MACHINE_SET])
    );
}

/** Like {@linkcode clustersOf}, and also the clusters that the changes create. */
export function clustersAfter(
  context: PreviewContext,
  ...types: ResourceType[]
): Map<string, number> {
  const created = changesToTypes(context, Cluster).filter(({ ref }) => !context.before.peek(ref));
  return new Map([
    ...created.map(({ ref, index }) => [ref.id, index] as const),
    ...clustersOf(context, ...types),
  ]);
}

/** A member as one state has it; its machine set differs if it moves. */
export function memberIn(state: StateView, member: Member): Member {
  return peekResource(state, ClusterMachine, member.metadata.id) ?? member;
}

/** Writes a resource to the overlay as a controller would. */
export function derive<T extends ResourceType>(
  state: Overlay,
  type: T,
  id: string,
  content: Content<T>,
): Resource<T> {
  const { metadata, protoSpec } = draftOf(type, newMetadata(type, id), content);
  const raw = new RawResource(metadata, protoSpec);
  state.put(raw);
  return decoded(type, raw);
}

/** Adapts a state view to the reader that controller functions use. */
export function readerOf(state: StateView): Reader<ResourceType> {
  return {
    find: (type, id) => Promise.resolve(peekResource(state, type, id)),
    get(type, id) {
      const found = peekResource(state, type, id);
      return found ? Promise.resolve(found) : Promise.reject(notFound(refOf(type, id)));
    },
    async list(type, { labels = {}, terms } = {}) {
      const all = [];
      for (const raw of state.snapshot(type, selectionOf(labels, terms))) {
        const pause = longLoops.step(all.length);
        if (pause !== undefined) await pause;
        all.push(decoded(type, raw));
      }
      return all;
    },
  };
}
