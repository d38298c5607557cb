// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses new mainboards and copies of members, and records them with the server's own code. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { describeClaim, hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { type Claimants, createClaimants } from "../../../server/join/claimants.ts";
import { createJoinRefusals, type JoinRefusals } from "../../../server/join/refusals.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

const COPY_UUID = "cccccccc-0000-4000-8000-000000000000";

/** The admission of one server process. */
export class Admission {
  readonly claimants: Claimants;
  readonly #world: World;
  readonly #refusals: JoinRefusals;

  constructor(world: World) {
    const { state, serverClock: clock } = world;
    this.#world = world;
    this.#refusals = createJoinRefusals(state, clock);
    this.claimants = createClaimants({ state, clock, refusals: this.#refusals });
  }

  /** Answers the join requests that present this machine's node token. */
  async answer(machine: Machine): Promise<void> {
    const { state, nowMs } = this.#world;
    const { id, uuid, address, boot } = machine;
    const link = peekResource(state, MachineSetNode, id) && peekResource(state, Link, id);
    machine.isRefused = link !== undefined && hardwareUuidOf(link.metadata) !== uuid;
    const isCopy = nowMs < machine.copiedUntilMs;
    const isClaimed = isCopy || machine.isRefused && machine.reachesServer;
    if (link === undefined || !isClaimed) return machine.claimedSinceMs = undefined;
    const claimant = isCopy ? { uuid: COPY_UUID, publicKey: "copy" } : { uuid, publicKey: boot };
    await this.claimants.record(link, { ...claimant, address, isCopy });
    await this.#refusals.record(id, describeClaim(id, { ...claimant, address, isCopy }), address);
    machine.claimedSinceMs ??= nowMs;
  }
}
