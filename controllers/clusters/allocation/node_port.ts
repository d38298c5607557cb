// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets controllers write MachineSetNodes without an owner, as a user would. @module */

import { isDeepStrictEqual } from "node:util";
import { codeOf } from "../../../lib/base/errors.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  createResource,
  draftOf,
  listResources,
  peekResource,
  removeResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { withEtcdMutex } from "../../safety/etcd/mutex.ts";
import { listCancelable } from "../../../resources/cluster/node_removal_rules.ts";
import { allFinished } from "../../../lib/base/awaitable.ts";
import { lookupsOf } from "../../shared/state_lookups.ts";

type Node = Resource<typeof MachineSetNode>;

/** The complete labels or annotations of a node, and its phase. An omitted field stays unchanged. */
type NodeMarks = Partial<Pick<Metadata, "labels" | "annotations" | "phase">>;

/** The update of a node of a set, or the creation of any other. */
export type NodeChange = NodeMarks & Pick<Metadata, "id">;

/**
 * Writes nodes. A write is skipped without an error if its basis has changed since it was read,
 * because that change triggers another reconciliation.
 */
export interface NodePort {
  /** The basis is the node. */
  edit(node: Node, marks: NodeMarks): Promise<void>;
  /** Ends a node's replacement, unless a successor has been added: that would become a surplus. */
  keep(node: Node): Promise<void>;
  /**
   * The basis is the set's size and all its nodes, so half of a change set is never one. Returns
   * whether it still held.
   */
  write(
    set: Resource<typeof MachineSet>,
    nodes: readonly Node[],
    changes: readonly NodeChange[],
  ): Promise<boolean>;
  listCancelable(nodes: readonly Metadata[]): Set<string>;
}

/** Creates the port. Change sets and machine operations take the same lock of this state. */
export function createNodePort(state: State & StateView): NodePort {
  const edit = async (read: Node, change: NodeMarks): Promise<void> => {
    const node = peekResource(state, MachineSetNode, read.metadata.id);
    if (node === undefined || !isDeepStrictEqual(contentOf(node), contentOf(read))) return;
    const { id, phase } = node.metadata;
    const isReleased = () => peekResource(state, NodeForceDestroyRequest, id) !== undefined;
    // An early release is for its writer's own deletion, and must not force one by the server.
    if (phase === "running" && change.phase === "tearingDown" && isReleased()) {
      await removeResource(state, NodeForceDestroyRequest, id);
      return isReleased() ? undefined : await edit(read, change);
    }
    const metadata = {
      ...node.metadata,
      ...contentOf({ metadata: { ...node.metadata, ...change } }),
    };
    await state.update(draftOf(MachineSetNode, metadata, node));
  };
  const create = ({ id, ...marks }: NodeChange) =>
    createResource(state, MachineSetNode, id, { spec: {}, ...marks }).catch((error) => {
      if (codeOf(error) !== "alreadyExists") throw error;
    });
  return {
    edit,
    keep: (node) =>
      withEtcdMutex(state, node.metadata.labels[LABEL_CLUSTER] ?? "", async () => {
        const { id, labels, annotations: { [ANNOTATION_REPLACE]: _, ...annotations } } =
          node.metadata;
        const set = { [LABEL_MACHINE_SET]: labels[LABEL_MACHINE_SET] ?? "" };
        const hasSuccessor = listResources(state, MachineSetNode, set).some(({ metadata }) =>
          metadata.phase === "running" && metadata.annotations[ANNOTATION_REPLACES] === id
        );
        if (!hasSuccessor) await edit(node, { annotations });
      }),
    listCancelable: (nodes) => listCancelable(nodes, lookupsOf(state)),
    write: ({ metadata: { id, labels }, spec }, nodes, changes) =>
      withEtcdMutex(state, labels[LABEL_CLUSTER] ?? "", async () => {
        const stored = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id });
        if (!isDeepStrictEqual(stored.map(contentOf), nodes.map(contentOf))) return false;
        if (!isDeepStrictEqual(peekResource(state, MachineSet, id)?.spec, spec)) return false;
        const byId = new Map(nodes.map((node) => [node.metadata.id, node]));
        await allFinished(changes.map((change) => {
          const node = byId.get(change.id);
          return node === undefined ? create(change) : edit(node, change);
        }));
        return true;
      }),
  };
}

/** A finalizer changes the version but triggers no reconciliation, so contents are compared. */
function contentOf({ metadata: { id, phase, labels, annotations } }: Pick<Node, "metadata">) {
  return { id, phase, labels, annotations };
}
