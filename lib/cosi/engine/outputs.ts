// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds, writes and deletes the output resources of one controller item. @module */

import { andThen, type Awaitable } from "../../base/awaitable.ts";
import { CodedError } from "../../base/errors.ts";
import type { Desired } from "../plan.ts";
import { refOf, type ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { State } from "../state/state.ts";
import { findRaw, selectionOf } from "../typed.ts";
import type { OutputDeclaration } from "./declaration.ts";
import { requireOwned, type StateWriter } from "./state_writer.ts";

/** The dependencies of {@linkcode Outputs}. */
export interface OutputsOptions {
  readonly state: State;
  readonly writer: StateWriter;
  /** The controller's name. */
  readonly name: string;
  readonly declaration: OutputDeclaration;
  readonly onRead: () => void;
}

/** The stored outputs of one item by ID. */
export type StoredOutputs = ReadonlyMap<string, RawResource>;

const NO_OUTPUTS: StoredOutputs = new Map();

/** Outputs of one controller. */
export class Outputs {
  readonly #options: OutputsOptions;

  constructor(options: OutputsOptions) {
    this.#options = options;
  }

  /** Reads the outputs that the item owns. */
  of(itemId: string): Awaitable<StoredOutputs> {
    const { state, name, declaration: { type, primaryLabel }, onRead } = this.#options;
    onRead();
    if (primaryLabel === undefined) {
      return andThen(
        findRaw(state, refOf(type, itemId)),
        (stored) => stored?.metadata.owner === name ? new Map().set(itemId, stored) : NO_OUTPUTS,
      );
    }
    return state.list(type, selectionOf({ [primaryLabel]: itemId })).then((all) =>
      new Map(
        all.filter(({ metadata }) => metadata.owner === name).map((raw) => [raw.metadata.id, raw]),
      )
    );
  }

  /**
   * Deletes the outputs that are not desired, and those that are tearing down so that they can be
   * recreated. Returns the outputs that still have finalizers.
   */
  clear(
    stored: StoredOutputs,
    desired: Pick<ReadonlySet<string>, "has">,
  ): Awaitable<readonly RawResource[]> {
    const surplus: RawResource[] = [];
    stored.forEach((output, id) => {
      if (!desired.has(id) || output.metadata.phase !== "running") surplus.push(output);
    });
    return surplus.length === 0 ? surplus : this.#remove(surplus);
  }

  async #remove(outputs: readonly RawResource[]): Promise<readonly RawResource[]> {
    const remaining: RawResource[] = [];
    for (const output of outputs) {
      if (!await this.#options.writer.remove(output)) remaining.push(output);
    }
    return remaining;
  }

  /** Removes all outputs of the item; returns the ones that are still held by finalizers. */
  async removeAll(itemId: string): Promise<readonly RawResource[]> {
    return await this.clear(await this.of(itemId), NO_OUTPUTS);
  }

  /** Creates or updates an output. A `stored` output is updated only in the phase `running`. */
  async write(
    itemId: string,
    id: string,
    desired: Desired<ResourceType>,
    stored: RawResource | undefined,
  ): Promise<void> {
    const { writer, declaration: { type, primaryLabel } } = this.#options;
    const running = stored?.metadata.phase === "running" ? stored : undefined;
    if (running === undefined) await this.#requireFree(itemId, id);
    const labels = primaryLabel === undefined
      ? desired.labels ?? {}
      : { ...desired.labels, [primaryLabel]: itemId };
    await writer.write(type, id, { ...desired, labels }, running);
  }

  /** Refuses an ID that a user, another controller or another item of this controller has taken. */
  async #requireFree(itemId: string, id: string): Promise<void> {
    const { state, name, declaration: { type, primaryLabel }, onRead } = this.#options;
    onRead();
    const present = await findRaw(state, refOf(type, id));
    if (present === undefined) return;
    requireOwned(present, name);
    const holder = primaryLabel === undefined ? itemId : present.metadata.labels[primaryLabel];
    if (holder === itemId) return; // Just deleted or created; the write detects a conflict.
    throw new CodedError(
      "alreadyExists",
      `Cannot write "${type.type}" "${id}" for "${itemId}": this output already exists, and it was written for "${holder}"`,
    );
  }
}
