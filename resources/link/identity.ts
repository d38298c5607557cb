// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads from a Link which hardware a machine runs on, and which other machines claim its identity.
 *
 * A machine's ID is the UUID with which it first joined, and never changes. After new hardware only
 * the Link names the new UUID, so memberships, patches, templates and sealed disk keys stay valid.
 *
 * @module
 */

import type { Reason } from "../../lib/base/reason.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_CLAIMANTS, LABEL_HARDWARE_UUID } from "../labels.ts";
import { JoinReason } from "../reasons/join.ts";

/** One boot of a refused machine that has presented the node token of a cluster member. */
export interface Claimant {
  /** The UUID that it reports. */
  readonly uuid: string;
  readonly publicKey: string;
  /** The source address of its join request. */
  readonly address: string;
  /** It was running while the member answered. */
  readonly isCopy: boolean;
}

/** The UUID that the hardware of a Link's machine reports. */
export function hardwareUuidOf({ id, labels }: Pick<Metadata, "id" | "labels">): string {
  return labels[LABEL_HARDWARE_UUID] ?? id;
}

/** The labels of a Link whose machine reports this UUID. */
export function withHardwareUuid(
  { id, labels }: Pick<Metadata, "id" | "labels">,
  uuid: string,
): Record<string, string> {
  const { [LABEL_HARDWARE_UUID]: _, ...others } = labels;
  return uuid === id ? others : { ...others, [LABEL_HARDWARE_UUID]: uuid };
}

/** The claimants of a Link, the latest last. */
export function claimantsOf(link: Pick<Metadata, "annotations"> | undefined): Claimant[] {
  return link?.annotations[ANNOTATION_CLAIMANTS]?.split(",").map((entry) => {
    const [kind, uuid = "", publicKey = "", address = ""] = entry.split(" ");
    return { uuid, publicKey, address, isCopy: kind === "copy" };
  }) ?? [];
}

/** The annotations of a Link with these claimants. */
export function withClaimants(
  { annotations }: Pick<Metadata, "annotations">,
  claimants: readonly Claimant[],
): Record<string, string> {
  const { [ANNOTATION_CLAIMANTS]: _, ...others } = annotations;
  const text = claimants.map(({ isCopy, uuid, publicKey, address }) =>
    `${isCopy ? "copy" : "returned"} ${uuid} ${publicKey} ${address}`
  ).join();
  return text === "" ? others : { ...others, [ANNOTATION_CLAIMANTS]: text };
}

/** Why a claimant of the machine with this ID is refused. */
export function describeClaim(id: string, { uuid, address, isCopy }: Claimant): Reason {
  return (isCopy ? JoinReason.MachineCopied : JoinReason.MachineReturned)(id, uuid, address);
}

/** Why it is in doubt which computer has this machine's data; `undefined` if it is not. */
export function findIdentityDoubt(
  link: Pick<Metadata, "id" | "annotations"> | undefined,
): Reason | undefined {
  const latest = claimantsOf(link).at(-1);
  return link && latest && describeClaim(link.id, latest);
}
