// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The record of what has allowed the wipe of a machine.
 *
 * It is an annotation of the MachineSetNode, so that it is one write with the start of the deletion,
 * and ends with a cancellation. Clients cannot write it (`server/api/removal_marks.ts`). A removal
 * without a record needs no mark: in a protected cluster, it waits until one is written.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MAY_DRAIN, ANNOTATION_WIPE_CONSENT } from "../labels.ts";
import { isRemovalCancelable } from "./node_removal.ts";

const CONSENTS = [
  // A request with the fingerprint of a plan that named the machine.
  "plan",
  "autoscaler",
  "auto-repair",
  // A commit of a source that may destroy data, or one that a user has confirmed.
  "git-source",
  // A user has approved the hold of deletion protection.
  "approval",
  // A user has released the machine.
  "release",
  // The machine's successor has joined, so the set loses nothing.
  "replacement",
  // The machine was never configured.
  "no-data",
  // A release up to 0.7.0 has accepted the removal.
  "earlier-release",
] as const;

/** What allows a wipe until its removal ends or is canceled. */
export type WipeConsent = typeof CONSENTS[number];

/**
 * What deletion protection has decided about a removal without a consent. A `scale-down` goes on, but
 * is counted, and a further removal can still turn it into `held`.
 */
export type RemovalVerdict = "scale-down" | "held";

/** The consent to the wipe of a MachineSetNode's machine, if it is being removed with one. */
export function consentOf({ phase, annotations }: Metadata): WipeConsent | undefined {
  if (phase === "running") return undefined;
  return CONSENTS.find((each) => each === annotations[ANNOTATION_WIPE_CONSENT]);
}

/** The verdict on a MachineSetNode's removal; absent if it has a consent, or is not judged yet. */
export function verdictOf({ phase, annotations }: Metadata): RemovalVerdict | undefined {
  const record = phase === "running" ? undefined : annotations[ANNOTATION_WIPE_CONSENT];
  return record === "scale-down" || record === "held" ? record : undefined;
}

/** Whether a removal has no consent, and has taken no irreversible step. */
export function lacksConsent(node: Metadata): boolean {
  return isRemovalCancelable(node) && consentOf(node) === undefined;
}

/** Whether a removal must neither start nor pass its point of no return. */
export function awaitsConsent(node: Metadata, isProtected = false): boolean {
  if (!lacksConsent(node)) return false;
  return isProtected ? verdictOf(node) !== "scale-down" : verdictOf(node) === "held";
}

/** The metadata of the update that stores a record, or drops it. A hold also ends a drain. */
export function withWipeRecord(
  node: Metadata,
  record: WipeConsent | RemovalVerdict | undefined,
): Metadata {
  const annotations = { ...node.annotations };
  if (record === undefined) delete annotations[ANNOTATION_WIPE_CONSENT];
  else annotations[ANNOTATION_WIPE_CONSENT] = record;
  if (record === "held") delete annotations[ANNOTATION_MAY_DRAIN];
  return { ...node, annotations };
}
