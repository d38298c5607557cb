// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets controllers write MachineSetNodes without an owner, as a user would. @module */

import { isDeepStrictEqual } from "node:util";
import { codeOf } from "../../../lib/base/errors.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { createResource, draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";

type Node = Resource<typeof MachineSetNode>;

/** The complete labels or annotations of a node, and its phase. An omitted field stays unchanged. */
export type NodeMarks = Partial<Pick<Metadata, "labels" | "annotations" | "phase">>;

/**
 * Writes nodes. A write is skipped without an error if the node changed since it was read, because
 * that change triggers another reconciliation.
 */
export interface NodePort {
  create(id: string, marks: NodeMarks): Promise<void>;
  /** Also removes the node's owner. */
  edit(node: Node, marks: NodeMarks): Promise<void>;
}

/** Creates the port over a state. */
export function createNodePort(state: State): NodePort {
  const rewrite = async (read: Node, change: Partial<Metadata>): Promise<void> => {
    // A finalizer changes the version but triggers no reconciliation, so compare the content
    // instead.
    const node = await findResource(state, MachineSetNode, read.metadata.id);
    if (node === undefined || !isDeepStrictEqual(contentOf(node), contentOf(read))) return;
    const draft = draftOf(MachineSetNode, { ...node.metadata, ...change }, { spec: {} });
    await state.update(draft, { owner: node.metadata.owner, newOwner: "" });
  };
  return {
    create: async (id, marks) => {
      try {
        await createResource(state, MachineSetNode, id, { spec: {}, ...marks });
      } catch (error) {
        if (codeOf(error) !== "alreadyExists") throw error;
      }
    },
    edit: rewrite,
  };
}

function contentOf({ metadata: { phase, labels, annotations } }: Node) {
  return { phase, labels, annotations };
}
