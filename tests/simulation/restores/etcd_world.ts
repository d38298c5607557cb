// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulated control planes and a backup store for the restore simulation, with its invariants. A
 * control plane joins any etcd that has a quorum.
 *
 * @module
 */

import {
  type Archive,
  nameOfBackup,
  type StoredBackup,
} from "../../../adapters/backups/archive.ts";
import type { EtcdDiskApi, EtcdObservation } from "../../../talos/etcd_disk.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { CrashingServer } from "./crashing_server.ts";

/** One etcd; a number stands for its content. */
interface Etcd {
  readonly members: Map<string, bigint>;
  readonly isRestored: boolean;
  content: number;
}

/** A control plane. */
export interface Plane {
  readonly id: string;
  isOn: boolean;
  /** Steps until it has booted. */
  booting: number;
  etcd: Etcd | undefined;
  /** It has left etcd, and Talos does not start etcd again before a reboot. */
  hasLeft?: boolean;
}

function isJoining({ isOn, booting, etcd, hasLeft }: Plane): boolean {
  return isOn && booting === 0 && etcd === undefined && !hasLeft;
}

/** The systems outside the server: control planes and the backup store. */
export class EtcdWorld {
  readonly old: Etcd = { members: new Map(), isRestored: false, content: 1 };
  readonly planes: readonly Plane[];
  readonly backups = new Map<string, StoredBackup & { content: number }>();
  hasKubeletRestarted = false;
  /** No machine fails or reboots by itself, so the server alone decides when machines join. */
  areMachinesStable = false;
  #lastMember = 0n;

  constructor(readonly server: CrashingServer, size: number) {
    this.planes = Array.from(
      { length: size },
      (_, at) => ({ id: `c${at}`, isOn: true, booting: 0, etcd: undefined }),
    );
    for (const plane of this.planes) this.#join(plane, this.old);
  }

  #join(plane: Plane, etcd: Etcd): void {
    this.server.note(`${plane.id} is in the ${etcd.isRestored ? "new" : "old"} etcd`);
    plane.etcd = etcd;
    etcd.members.set(plane.id, ++this.#lastMember);
  }

  #hasQuorum(etcd: Etcd): boolean {
    return this.planes.filter((plane) => plane.etcd === etcd && plane.isOn && plane.booting === 0)
          .length * 2 > etcd.members.size;
  }

  /** Machines boot and join. */
  step(): void {
    const { chance } = this.server;
    for (const plane of this.planes.filter(({ isOn }) => isOn)) {
      const found = this.planes[chance.below(this.planes.length)]?.etcd;
      if (plane.booting > 0) Object.assign(plane, { booting: plane.booting - 1, hasLeft: false });
      else if (isJoining(plane) && found && this.#hasQuorum(found)) this.#join(plane, found);
    }
    if (!this.areMachinesStable) return;
    const joining = this.planes.filter(isJoining).length;
    this.server.require(
      joining <= 1 || !this.planes.some(({ etcd }) => etcd?.isRestored),
      "several machines join etcd at once",
    );
    this.server.require(
      joining === 0 || !this.#hasQuorum(this.old),
      "a wiped machine can join the old etcd",
    );
  }

  #on<T>({ machineId }: TalosTarget, effect: (plane: Plane) => T): Promise<T> {
    return this.server.call(() => {
      const plane = this.planes.find(({ id }) => id === machineId);
      if (!plane?.isOn || plane.booting > 2) throw new Error("no answer");
      return effect(plane);
    });
  }

  #observe({ id, etcd, booting, hasLeft }: Plane): EtcdObservation {
    if (booting > 0) return { state: etcd && booting === 1 ? "data" : "starting" };
    if (etcd === undefined) return { state: hasLeft ? "stopped" : "empty" };
    const members = this.#hasQuorum(etcd) ? [...etcd.members.values()] : [];
    const rest = { raftIndex: 1n, isLearner: false, mayBeCorrupt: false, version: "" };
    return {
      state: "data",
      member: { id: etcd.members.get(id) ?? 0n, leader: members[0] ?? 0n, members, ...rest },
    };
  }

  async *#read(target: TalosTarget): AsyncGenerator<Uint8Array> {
    yield await this.#on(target, ({ etcd }) => {
      if (etcd === undefined) throw new Error("no data");
      return Uint8Array.of(etcd.content);
    });
  }

  #checkDeletion({ id, etcd }: Plane, verb: string): void {
    const { server } = this;
    server.note(`${id} is told to ${verb}`);
    server.require(!etcd?.isRestored, "a member of the new etcd is wiped");
    const isSaved = [...this.backups.values()].some(({ content }) => content === this.old.content);
    server.require(isSaved, "data is wiped of which there is no backup");
  }

  readonly etcdDisk: EtcdDiskApi = {
    inspect: (target) => this.#on(target, (plane) => this.#observe(plane)),
    snapshot: (target) => this.#read(target),
    copy: (target) => this.#read(target),
    restartKubelet: () => Promise.resolve(void (this.hasKubeletRestarted = true)),
    leave: (target) =>
      this.#on(target, (plane) => {
        const { etcd } = plane;
        this.#checkDeletion(plane, "leave");
        const rest = this.planes.filter((each) =>
          each !== plane && each.etcd === etcd && each.isOn && each.booting === 0
        );
        if (!etcd || plane.booting > 0 || rest.length * 2 <= etcd.members.size - 1) {
          throw new Error("etcdserver: unhealthy cluster");
        }
        etcd.members.delete(plane.id);
        Object.assign(plane, { etcd: undefined, hasLeft: true });
      }),
    wipe: (target) =>
      this.#on(target, (plane) => {
        const { server } = this;
        this.#checkDeletion(plane, "wipe");
        // Talos acknowledges a reset before it knows whether the reset will succeed.
        if (server.chance.happens(0.8)) {
          Object.assign(plane, { etcd: undefined, booting: 3 + server.chance.below(6) });
        }
      }),
    recover: async (target, snapshot) => {
      const content = (await Array.fromAsync(snapshot))[0]?.[0] ?? 0;
      await this.#on(target, (plane) => {
        if (!isJoining(plane)) throw new Error("not ready for recovery");
        this.server.require(
          !this.planes.some(({ etcd }) => etcd?.isRestored),
          "etcd is started twice",
        );
        // A reboot discards the uploaded snapshot.
        if (this.server.chance.happens(0.2)) plane.booting = 5;
        else this.#join(plane, { members: new Map(), isRestored: true, content });
      });
    },
  };

  #get(name: string): Promise<StoredBackup & { content: number }> {
    return this.server.call(() => {
      const backup = this.backups.get(name);
      if (backup === undefined) throw new Error("no such backup");
      return backup;
    });
  }

  async *#open(name: string): AsyncGenerator<Uint8Array> {
    yield Uint8Array.of((await this.#get(name)).content);
  }

  readonly archive: Archive = {
    kind: "local",
    place: "memory",
    probe: () => Promise.resolve(),
    check: () => Promise.resolve(),
    list: () => this.server.call(() => [...this.backups.values()].reverse()),
    listRestorable: async (...args) => ({ backups: await this.archive.list(...args), error: "" }),
    save: async (_owner, { snapshot }) => {
      const content = (await Array.fromAsync(snapshot))[0]?.[0] ?? 0;
      return await this.server.call(() => {
        let createdMs = Math.floor(this.server.clock.nowMs() / 1000) * 1000;
        while (this.backups.has(nameOfBackup(createdMs))) createdMs += 1000;
        const backup = { name: nameOfBackup(createdMs), createdMs, sizeBytes: 1, content };
        this.server.note(`${backup.name} holds ${content}`);
        this.backups.set(backup.name, backup);
        return backup;
      });
    },
    verify: async ({ uuid }, name) => ({
      ...await this.#get(name),
      content: undefined,
      uuid,
      cluster: "",
      versions: { talos: "", kubernetes: "", etcd: "" },
    }),
    read: (_owner, name) => this.#open(name),
    remove: (_uuid, name) =>
      this.server.call(() => {
        this.server.note(`${name} is removed`);
        this.backups.delete(name);
        this.server.require(this.backups.size > 0, "the last backup is removed");
      }),
  };
}
