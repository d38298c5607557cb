// SPDX-License-Identifier: AGPL-3.0-or-later

/** How controllers write the nodes of machine sets, in the name of users. @module */

import { isDeepStrictEqual } from "node:util";
import { codeOf } from "../../base/errors.ts";
import type { Metadata, Resource } from "../../cosi/resource.ts";
import type { State } from "../../cosi/state/state.ts";
import { createResource, draftOf, findResource } from "../../cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";

type Node = Resource<typeof MachineSetNode>;

/** All labels, or all annotations, of a node; what is left out stays. */
export type NodeMarks = Partial<Pick<Metadata, "labels" | "annotations">>;

/**
 * Writes nodes. What somebody else has written since it was read is left as it is, without an error:
 * that write wakes whoever watches the node.
 */
export interface NodePort {
  create(id: string, marks: NodeMarks): Promise<void>;
  /** A node that has an owner loses it. */
  edit(node: Node, marks: NodeMarks): Promise<void>;
  remove(node: Node): Promise<void>;
}

/** Creates the port over a state. */
export function createNodePort(state: State): NodePort {
  const rewrite = async (read: Node, change: Partial<Metadata>): Promise<void> => {
    // Finalizers change the version and wake nobody: they are no reason to give up.
    const node = await findResource(state, MachineSetNode, read.metadata.id);
    if (node === undefined || !isDeepStrictEqual(contentOf(node), contentOf(read))) return;
    const draft = draftOf(MachineSetNode, { ...node.metadata, ...change }, { spec: {} });
    await state.update(draft, { owner: node.metadata.owner, disowns: true });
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
    remove: (node) => rewrite(node, { phase: "tearingDown" }),
  };
}

function contentOf({ metadata: { phase, labels, annotations } }: Node) {
  return { phase, labels, annotations };
}
