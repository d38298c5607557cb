// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a Node testify that the removal of its machine was canceled. A server whose disk is restored from
 * a snapshot cannot tell that from its own state, which still has the removal and its consent.
 *
 * @module
 */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  type PendingRemovalSpec,
  PendingRemovalSpecSchema,
} from "../../proto/gen/batuta/membership_pb.ts";

/** The label of a Node that has the `startedMs` of its machine's last canceled removal. */
export const LABEL_CANCELED_REMOVAL = "batuta.altlinux.org/canceled-removal";

/** A removal until it ends, or until its Node shows its cancellation; the ID is the machine's UUID. */
export const PendingRemoval = defineResource({
  type: "PendingRemovals.batuta.altlinux.org",
  namespace: "default",
  schema: PendingRemovalSpecSchema,
  writer: "controllers/kubernetes/canceled_removals.ts",
  access: "hidden",
});

/**
 * Whether a Node shows that this removal, or a later one, was canceled. A time in the future is from a
 * wrong clock, and may belong to an earlier removal.
 */
export function showsCancellation(
  labels: Readonly<Record<string, string>>,
  { startedMs }: PendingRemovalSpec,
  nowMs: number,
): boolean {
  const [canceled, started] = [Number(labels[LABEL_CANCELED_REMOVAL]), Number(startedMs)];
  return canceled === started || canceled > started && canceled <= nowMs;
}
