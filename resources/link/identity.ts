// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads from a Link which hardware a machine runs on, and which other machines claim its identity.
 *
 * A machine's ID is the UUID with which it first joined, and never changes. After new hardware only
 * the Link names the new UUID, so memberships, patches, templates and sealed disk keys stay valid.
 *
 * A second machine with a member's node token holds that member's wipe, its replacement by
 * auto-repair, and its use for an etcd backup.
 *
 * @module
 */

import type { Reason } from "../../lib/base/reason.ts";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import type { Claimant as ClaimantMessage } from "../../proto/gen/batuta/controller_state_pb.ts";
import { LABEL_HARDWARE_UUID } from "../labels.ts";
import { JoinReason } from "../reasons/join.ts";
import type { Link } from "./link.ts";

/** One boot of a refused machine that has presented the node token of a cluster member. */
export type Claimant = Readonly<Omit<ClaimantMessage, "$typeName" | "$unknown">>;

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

/** Why a claimant of the machine with this ID is refused. */
export function describeClaim(id: string, { uuid, address, isCopy }: Claimant): Reason {
  return (isCopy ? JoinReason.MachineCopied : JoinReason.MachineReturned)(id, uuid, address);
}

/** Why it is in doubt which computer has this machine's data; `undefined` if it is not. */
export function findIdentityDoubt(link: Resource<typeof Link> | undefined): Reason | undefined {
  const latest = link?.spec.claimants.at(-1);
  return link && latest && describeClaim(link.metadata.id, latest);
}
