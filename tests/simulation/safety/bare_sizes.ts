// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sizes without a plan that deletion protection must hold. They follow when all else has ended. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../../resources/cluster/deletion_protection.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { verdictOf } from "../../../resources/cluster/wipe_consent.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { withSize } from "../../../server/services/operations/resize.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER, setOf } from "../world/world.ts";
import { waitUntil } from "./commands.ts";
import type { Site } from "./site.ts";

/** Empties the workers, or leaves one control plane. No plan names a machine, so any wipe fails the run. */
export async function writeTooSmallSize(site: Site): Promise<void> {
  const { world, user, client, world: { chance, state, profile } } = site;
  const isProtected = protectsMachines(
    peekResource(state, Cluster, CLUSTER)?.metadata,
    peekResource(state, RiskPolicy, RISK_POLICY_ID),
  );
  const isControlPlane = profile.hasAutoscaler || chance.happens(0.4);
  const [size, members] = [Number(isControlPlane), user.staying(isControlPlane)];
  const isSettled = members.length === user.sizeOf(isControlPlane) &&
    members.every((each) => each.config !== undefined && !user.holds.has(each));
  if (!profile.hasClass || !isProtected || !isSettled || members.length <= size) return;
  await user.suspendSource(true);
  if (chance.happens(0.5)) site.server?.crashAfter(chance.below(10));
  const id = setOf(isControlPlane);
  world.command("bare size that is too small", `${id} to ${size}`);
  const write = () => withSize(world.get(MachineSet, id), size);
  if (!await client.insist((api) => api.write("update", write()))) return;
  await waitUntil(site, 3 * MINUTE_MS);
  const held = members.map((each) => user.nodeOf(each))
    .filter((node) => node !== undefined && verdictOf(node) === "held");
  if (held.length !== members.length - size) {
    world.violate("intent", `deletion protection holds ${held.length} machines of ${id}`);
  }
}
