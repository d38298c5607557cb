// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the node token to the machine's META partition, and reports whether it is known to survive
 * a reboot.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { NodeUniqueTokenStatusSpec_State } from "../../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN } from "../../../resources/labels.ts";
import { Link, NodeUniqueToken, NodeUniqueTokenStatus } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { TARGET } from "../../shared/talos_target.ts";

const INPUTS = {
  status: one(NodeUniqueTokenStatus),
  /** Absent while the machine cannot be called. */
  target: derived(
    { machine: one(Machine), target: TARGET },
    ({ machine, target }) => machine?.spec.connected === true ? target : undefined,
  ),
  link: one(Link),
};

/** The inputs of the decision, besides the token. */
export type NodeTokenStatusFacts = FactsOf<typeof INPUTS>;

/** The action that writes the token to the machine's META partition. */
export interface WriteNodeToken {
  readonly target: TalosTarget;
}

/** The key of META that holds the node token. */
const META_NODE_TOKEN = 0x10;

export function nodeTokenStatusController(
  { talos }: { readonly talos: Pick<TalosApi, "metaWrite"> },
): Controller {
  return defineController({
    name: "link.NodeTokenStatusController",
    primary: NodeUniqueToken,
    inputs: INPUTS,
    output: NodeUniqueTokenStatus,
    // Each reconcile waits for a machine, and a whole fleet may boot at once.
    concurrency: 256,
    plan: planNodeTokenStatus,
    act: (token, { target }, { signal }) =>
      talos.metaWrite(target, META_NODE_TOKEN, new TextEncoder().encode(token.spec.token), {
        signal,
      }),
  });
}

/** Decides whether the token must be written, and whether it is known to survive a reboot. */
export function planNodeTokenStatus(
  token: Resource<typeof NodeUniqueToken>,
  { link, status, target }: NodeTokenStatusFacts,
): Plan<typeof NodeUniqueTokenStatus, WriteNodeToken> {
  if (link === undefined) return wait(ClusterReason.WaitingForDependency("the machine's Link"));
  // The machine has presented the token after a reboot: nothing is left to write.
  if (link.metadata.annotations[ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN] !== undefined) {
    return { kind: "write", spec: { state: NodeUniqueTokenStatusSpec_State.PERSISTENT } };
  }
  const boot = link.spec.nodePublicKey;
  // A machine that rejoined without its token is about to get a new one.
  if (token.spec.boot !== boot) {
    return wait(ClusterReason.WaitingForDependency("a node token for this boot"));
  }
  const spec = { state: NodeUniqueTokenStatusSpec_State.EPHEMERAL, boot };
  if (status?.spec.boot === boot) return { kind: "write", spec };
  if (target === undefined) {
    return wait(ClusterReason.WaitingForDependency("a Talos API session to write the node token"));
  }
  return { kind: "write", spec, action: { target } };
}
