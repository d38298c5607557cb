// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The user's own list of the machines that may be erased: those that a plan named, without those
 * whose cancellation reported success.
 *
 * The server adds to it in two cases only, in which nobody reads a plan. After a bare write of a
 * size, it chooses the surplus, once. And auto-repair replaces a machine that really has a fault.
 *
 * @module
 */

import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import type { StateEvent } from "../../../lib/cosi/state/state.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import type { Outcome } from "../server/client.ts";
import { DiskLedger } from "./disk_ledger.ts";
import type { World } from "../world/world.ts";

/** Why a machine is named. A larger size may undo only a `scale-down`. */
export type Cause = "scale-down" | "removal" | "replacement" | "repair";

interface Entry {
  readonly cause: Cause;
  /** The removal must end. It need not if a command was interrupted, or the machine has left. */
  isDue: boolean;
}

/** The named machines of a run. */
export class Ledger {
  readonly disks = new DiskLedger();
  readonly #world: World;
  readonly #mayRepair: (id: string) => boolean;
  readonly #entries = new Map<string, Entry>();
  /** Why a machine that was named no longer is. */
  readonly #withdrawn = new Map<string, string>();
  /** The sizes of bare writes whose surplus the server has yet to choose, by machine set. */
  readonly #openSizes = new Map<string, number>();
  /** The MachineSetNodes, as a client that watches them sees them. */
  readonly #nodes = new Map<string, Metadata>();

  constructor(world: World, mayRepair: (id: string) => boolean) {
    this.#world = world;
    this.#mayRepair = mayRepair;
  }

  /** The machines whose removal has yet to end. */
  get due(): string[] {
    return [...this.#entries].filter(([, { isDue }]) => isDue).map(([id]) => id);
  }

  causeOf(id: string): Cause | undefined {
    return this.#entries.get(id)?.cause;
  }

  /** Why a machine must not be erased, if it must not. */
  findObjection(id: string): string | false {
    const cause = this.causeOf(id);
    if (cause === "replacement" || cause === "repair") return "no successor has taken its place";
    return cause === undefined && (this.#withdrawn.get(id) ?? "no plan has named it");
  }

  /** Names machines for a command, which may erase them before it replies. */
  async name(ids: readonly string[], cause: Cause, send: () => Promise<Outcome>): Promise<Outcome> {
    const changed = ids.filter((id) => this.findObjection(id))
      .map((id) => [id, this.#entries.get(id)] as const);
    for (const [id] of changed) this.#entries.set(id, { cause, isDue: false });
    const outcome = await send();
    for (const [id, before] of outcome === "refused" ? changed : []) {
      if (before === undefined) this.#entries.delete(id);
      else this.#entries.set(id, before);
    }
    for (const id of outcome === "done" ? ids : []) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) entry.isDue = this.#nodes.has(id);
      this.#world.record("named", id);
    }
    return outcome;
  }

  /** Records the outcome of a cancellation. */
  cancel(id: string, outcome: Outcome): void {
    if (outcome === "interrupted") this.excuse(id);
    if (outcome !== "done" || !this.#entries.delete(id)) return;
    this.#world.record("canceled", id);
    this.disks.dataDisks.delete(id);
    this.#withdrawn.set(id, "its removal was canceled");
  }

  /** The machine stays named, but the user no longer expects its removal. */
  excuse(id: string): void {
    const entry = this.#entries.get(id);
    if (entry !== undefined) entry.isDue = false;
  }

  /** No permission to erase an installation survives a restore of the server. */
  revokeAll(): void {
    this.disks.unconfirmed.clear();
    for (const { id, config, stage } of this.#world.machines) {
      const isListed = this.#world.state.peek(refOf(MachineSetNode, id)) !== undefined;
      if (isListed && config === undefined) this.disks.unconfirmed.add(id);
      if (config === undefined || stage === "resetting") this.excuse(id);
      else if (this.#entries.delete(id)) {
        this.#withdrawn.set(id, "no plan has named it since the restore");
      }
    }
    this.disks.dataDisks.clear();
    this.disks.planned.clear();
  }

  /** Lets the server choose the machines above a size, or without one ends that permission. */
  allowChoice(set: string, size: number | undefined): void {
    if (size !== undefined && this.#count(set) > size) this.#openSizes.set(set, size);
    else this.#openSizes.delete(set);
  }

  isChoiceOpen(set: string): boolean {
    return this.#openSizes.has(set);
  }

  /** Follows the MachineSetNodes of the present state until the signal aborts. */
  async watch(signal: AbortSignal): Promise<void> {
    const { state } = this.#world;
    this.#nodes.clear();
    for (const { metadata } of state.snapshot(MachineSetNode)) {
      this.#nodes.set(metadata.id, metadata);
    }
    for await (const events of await state.watchKind(MachineSetNode, { signal })) {
      for (const event of events) this.#observe(event);
    }
  }

  #observe({ type, resource: { metadata: node } }: StateEvent): void {
    const { id, phase, annotations } = node;
    const before = this.#nodes.get(id);
    if (type === "destroyed") {
      this.#nodes.delete(id);
      this.disks.planned.delete(id);
      this.disks.unconfirmed.delete(id);
      this.disks.dataDisks.delete(id);
      return this.excuse(id);
    }
    if (type !== "created" && type !== "updated") return;
    this.#nodes.set(id, node);
    if (before?.phase !== phase) {
      this.#world.note(`${id} is ${phase} in ${node.labels[LABEL_MACHINE_SET]}`);
    }
    if (before === undefined) {
      if (this.#entries.delete(id)) {
        this.#withdrawn.set(id, "it has joined again since its removal");
      }
    } else if (phase !== "running") {
      if (before.phase === "running") this.#observeRemoval(node);
    } else if (!(ANNOTATION_REPLACE in annotations)) {
      if (this.causeOf(id) === "repair") this.cancel(id, "done");
    } else if (!(ANNOTATION_REPLACE in before.annotations) && !this.#entries.has(id)) {
      if (this.#mayRepair(id)) this.#choose(id, "repair");
      else this.#world.violate("intent", `replace ${id} although it has no fault`);
    }
  }

  #observeRemoval({ id, labels, annotations }: Metadata): void {
    const [set = "", cause] = [labels[LABEL_MACHINE_SET], this.causeOf(id)];
    if ((cause === "replacement" || cause === "repair") && this.#hasSuccessor(id)) {
      this.#entries.set(id, { cause: "removal", isDue: true });
    } else if (this.isChoiceOpen(set) && this.findObjection(id)) this.#choose(id, "scale-down");
    this.allowChoice(set, this.#openSizes.get(set));
    // Whoever removes a successor gives up its replacement.
    const replaced = annotations[ANNOTATION_REPLACES] ?? "";
    if (this.causeOf(replaced) === "replacement") this.excuse(replaced);
  }

  #choose(id: string, cause: Cause): void {
    this.#world.record(`chosen by the server: ${cause}`, id);
    this.#entries.set(id, { cause, isDue: true });
  }

  #hasSuccessor(id: string): boolean {
    return this.#nodes.values().some(({ phase, annotations }) =>
      phase === "running" && annotations[ANNOTATION_REPLACES] === id
    );
  }

  /** A machine and its successor count as one. */
  #count(set: string): number {
    return [...this.#nodes.values()].filter(({ id, phase, labels }) =>
      labels[LABEL_MACHINE_SET] === set && phase === "running" && !this.#hasSuccessor(id)
    ).length;
  }
}
