// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether a NodeForceDestroyRequest forces the removal of its machine. @module */

import { instantMs, type Metadata, writtenMs } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MAY_LEAVE } from "../labels.ts";

/** `omnictl` creates a NodeForceDestroyRequest right before it deletes the node; it has this long, in ms. */
export const EARLY_RELEASE_MS = 10_000;

type Found = { readonly metadata: Metadata } | undefined;

/**
 * Whether the request counts. One that had expired when the MachineSetNode was deleted does not.
 *
 * The node's last write stands for the time of its deletion. That is checked only until the point of
 * no return, because a request that counts takes the removal there at once, and any other is
 * discarded first.
 */
export function isReleased(request: Found, node: Found, machine: Found): boolean {
  if (request?.metadata.phase !== "running") return false;
  if (node === undefined || machine?.metadata.phase !== "running") return true;
  return ANNOTATION_MAY_LEAVE in node.metadata.annotations ||
    writtenMs(node.metadata) - instantMs(request.metadata.created) <= EARLY_RELEASE_MS;
}
