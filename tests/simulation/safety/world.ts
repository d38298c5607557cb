// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines, etcd, Nodes and volumes of one run. They outlive the server. @module */

import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { Chance } from "../chance.ts";
import { Etcd } from "../clusters/etcd.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { Machine } from "./machine.ts";
import { Node } from "./nodes.ts";
import type { Volume } from "./volumes.ts";

/** The name of the cluster. */
export const CLUSTER = "one";

/** The virtual time of one step. */
export const STEP_MS = 2_000;

/** The state of one run. */
export class World {
  readonly clock = new VirtualClock();
  readonly state: StateCore = createState({ store: openMemoryStore(), clock: this.clock }, []);
  readonly chance: Chance;
  readonly etcd = new Etcd();
  readonly machines: Machine[] = [];
  readonly nodes = new Map<string, Node>();
  volumes: Volume[] = [];
  /** As with Longhorn's default, a PodDisruptionBudget keeps the last replica from a drain. */
  readonly protectsLastReplica: boolean;
  /** The health check Job fails. */
  isJobFailing = false;
  /** The probability that a call, or its answer, is lost. */
  lossRate = 0;
  /** The probability that a call takes seconds. */
  slowRate = 0;
  /** When the server or the user last changed something. */
  changedMs = 0;

  readonly trace: string[] = [];
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();

  constructor(seed: number) {
    this.chance = new Chance(seed);
    this.protectsLastReplica = this.chance.happens(0.5);
  }

  get nowMs(): number {
    return this.clock.nowMs();
  }

  /** Whether any API server is ready. */
  get hasApi(): boolean {
    return this.machines.some(({ components }) => components?.servesApi);
  }

  addMachine(): Machine {
    const { clock, chance, etcd } = this;
    const onWiped = ({ id }: Machine): void => {
      this.note(`${id} is empty`);
      for (const volume of this.volumes) volume.erase(id);
      this.nodes.get(id)?.pods.delete("storage");
      // The oracle has reported a lost volume, unless the user gave it up.
      this.volumes = this.volumes.filter(({ current }) => current.size > 0);
    };
    const machine = new Machine(this.machines.length + 1, { clock, chance, etcd, onWiped });
    this.machines.push(machine);
    return machine;
  }

  /** One of the items at random. */
  draw<T>(items: readonly T[]): T | undefined {
    return items[this.chance.below(items.length)];
  }

  /** Lets everything catch up with the clock. */
  advance(): void {
    const { nowMs, hasApi, nodes, chance } = this;
    for (const machine of this.machines) {
      machine.advance(hasApi);
      const { id, components } = machine;
      if (!hasApi || !machine.isServing || components === undefined) continue;
      const known = nodes.get(id);
      if (known?.components === components) continue;
      // A kubelet takes over the Node with its name.
      const node = new Node(machine, components);
      node.isCordoned = known?.isCordoned ?? false;
      nodes.set(id, node);
    }
    for (const node of nodes.values()) node.advance(nowMs, hasApi);
    for (const volume of this.volumes) {
      const before = String(volume.serving);
      volume.advance(nodes, nowMs, chance);
      if (String(volume.serving) !== before) this.note(`${volume.name} is on [${volume.serving}]`);
    }
  }

  note(text: string): void {
    this.trace.push(`${new Date(this.nowMs).toISOString().slice(11, 19)} ${text}`);
  }

  /** Counts an event by its kind, and adds it to the trace. */
  record(kind: string, detail = ""): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    this.note(`${kind} ${detail}`);
  }

  violate(invariant: string, text: string): void {
    this.record(`VIOLATION ${invariant}`, text);
    this.problems.push(`${invariant}: ${text}`);
  }
}
