// SPDX-License-Identifier: AGPL-3.0-or-later

/** Backs up and restores the server's state, and follows the restored server's report. @module */

import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import type { RestoreCheckSpec } from "../../../proto/gen/batuta/durability_pb.ts";
import { LABEL_MACHINE_REQUEST } from "../../../resources/labels.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { idsIn, type Machine } from "../world/machine.ts";
import { CLUSTER } from "../world/world.ts";
import type { RolloutSite } from "../world/site.ts";
import { waitUntil } from "./commands.ts";
import type { Client, Endpoint, Outcome } from "../server/client.ts";
import type { Ledger } from "./ledger.ts";
import type { Membership } from "./membership.ts";
import type { User } from "./user.ts";

/** How often the user repeats a command whose difference stays, and resumes a cluster regardless. */
const GRACE_PERIOD_MS = 40_000;

interface Parties extends Endpoint {
  readonly base: RolloutSite;
  readonly client: Client;
  readonly user: User;
  readonly ledger: Ledger;
  readonly membership: Membership;
  restoreState(backup: readonly RawResource[]): Promise<void>;
}

/** One backup of the server. */
export interface Backup {
  readonly takenMs: number;
  readonly resources: readonly RawResource[];
  /** The user expects a restore to lose the decisions since its backup. */
  readonly rewindUser: () => void;
}

/** The backups of a run. Any of them may be restored, at any time. */
export class Backups {
  readonly all: Backup[] = [];

  readonly #site: Parties;
  /** When the user has last followed each difference. */
  readonly #followedMs = new Map<string, number>();
  /** The machines that the user wanted to remove at the time of the last restore. */
  #unwanted: readonly Machine[] = [];
  #resumeMs = 0;
  hasRestored = false;

  constructor(site: Parties) {
    this.#site = site;
  }

  take(): Backup {
    const { world: { nowMs }, user, base } = this.#site;
    const resources = base.backUp();
    const backup = { takenMs: nowMs, resources, rewindUser: user.checkpoint() };
    this.all.push(backup);
    return backup;
  }

  /** Restores a backup, by default a random one, and waits for the report. */
  async restore(backup = this.#site.world.draw(this.all)): Promise<void> {
    const { world, user, ledger } = this.#site;
    // These machines check no certificates, so they would obey a server that lacks their CA.
    if (backup === undefined || user.hasRotatedCa) return;
    world.command(
      "restore the server",
      `to ${new Date(backup.takenMs).toISOString().slice(11, 19)}`,
    );
    await this.#site.restoreState(backup.resources);
    backup.rewindUser();
    this.hasRestored = true;

    this.#unwanted = world.machines.filter(({ id }) => ledger.causeOf(id) !== undefined);
    ledger.revokeAll();
    this.#followedMs.clear();
    this.#resumeMs = world.nowMs + GRACE_PERIOD_MS;
    await waitUntil(this.#site, GRACE_PERIOD_MS, () => !this.#check?.pending.length);
    // A careless user resumes first, which must erase nothing either.
    if (world.chance.happens(0.3)) {
      await user.holds.lift("pause");
      await waitUntil(this.#site, GRACE_PERIOD_MS);
    }
    await this.followReport();
  }

  /**
   * A restored server cannot wipe a member that has died before it was taken back, and has no request
   * for a machine that a provider made after the backup. The manual leaves both to the user.
   */
  scrapForgottenMachines(): void {
    const { world, user } = this.#site;
    if (!this.hasRestored) return;
    for (const machine of world.machines.filter((each) => !each.isScrapped && !user.nodeOf(each))) {
      const request = machine.origin[LABEL_MACHINE_REQUEST];
      const lacksRequest = request !== undefined &&
        !peekResource(world.state, MachineRequest, request);
      if (lacksRequest && machine.config === undefined) machine.destroy();
      machine.isScrapped = machine.isDead;
    }
  }

  get #check(): RestoreCheckSpec | undefined {
    return peekResource(this.#site.world.state, RestoreCheck, CLUSTER)?.spec;
  }

  /** Runs the commands that the differences print, and resumes the cluster. */
  async followReport(): Promise<void> {
    const { world, user, client } = this.#site;
    if (this.#check === undefined) return;
    for (const text of this.#check.differences) {
      if (!this.#isDue(text)) continue;
      this.#followedMs.set(text, world.nowMs);
      world.note(text);
      client.refusal = "";
      for (const [, command = ""] of text.matchAll(/"batuta ctl ([^"]+)"/g)) {
        await this.#run(command, text);
      }
      if (!client.refusal.includes("is locked")) continue;
      for (const hold of user.holds.all) if (hold !== "pause") await user.holds.lift(hold);
      this.#followedMs.delete(text);
    }
    if (world.nowMs < this.#resumeMs || user.holds.has("pause") || this.#check?.isResumed) return;
    this.#resumeMs = world.nowMs + GRACE_PERIOD_MS;
    await user.holds.lift("pause");
  }

  #isDue(text: string): boolean {
    const { differences = [], unresolved = [] } = this.#check ?? {};
    const followedMs = this.#followedMs.get(text);
    if (followedMs === undefined) return differences.includes(text);
    return unresolved.includes(text) && this.#site.world.nowMs - followedMs >= GRACE_PERIOD_MS;
  }

  async #run(command: string, text: string): Promise<unknown> {
    const { world, user, membership } = this.#site;
    const [id = ""] = idsIn(command);
    // The user prefers the stored version to the older one that a machine runs.
    if (command.startsWith("cluster upgrade")) return;
    switch (id === "" ? command : command.replace(id, "MACHINE")) {
      case `cluster readopt ${CLUSTER}`:
        return await this.readopt({});
      case `cluster readopt ${CLUSTER} --install`:
        return await this.readopt({ install: true });
      case `cluster readopt ${CLUSTER} --forget-missing`:
        return await this.#forgetMissing();
      case `cluster scale ${CLUSTER} --remove MACHINE`: {
        const machine = world.machine(id);
        const isKept = text.includes("if it is still to leave") &&
          !this.#unwanted.includes(machine);
        return isKept || await membership.remove(machine);
      }
      case "machine uncordon MACHINE":
        return await user.uncordon(world.machine(id));
      case "machine cordon MACHINE":
      case "machine diff MACHINE":
        return;
      default:
        return world.violate("advice", `the simulated user does not know "${command}"`);
    }
  }

  readopt(options: { readonly install?: true; readonly forgetMissing?: true }): Promise<Outcome> {
    const { world, client, ledger } = this.#site;
    world.command("readopt", String(Object.keys(options)));
    return client.send(async ({ machines }) => {
      const request = { cluster: CLUSTER, ...options };
      const { fingerprint, installs } = await machines.readopt({ ...request, dryRun: true });
      for (const id of installs) ledger.disks.unconfirmed.delete(id);
      await machines.readopt({ ...request, fingerprint });
    });
  }

  /** The user gives up the members that the backup lacks only if all of them are dead. */
  async #forgetMissing(): Promise<void> {
    const { world, user, ledger } = this.#site;
    const missing = world.machines.filter((each) =>
      each.config !== undefined && !user.membersOf(each.isControlPlane).includes(each)
    );
    if (!missing.every(({ isDead }) => isDead)) return;
    await ledger.name(
      missing.map(({ id }) => id),
      "removal",
      () => this.readopt({ forgetMissing: true }),
    );
  }
}
