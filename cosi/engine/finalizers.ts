// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds and removes the finalizers of all controllers. A dozen of them edit the same resource at
 * once, so edits that arrive during a write share the next one, instead of conflicting.
 *
 * @module
 */

import { codeOf } from "../../base/errors.ts";
import type { Ref } from "../resource.ts";
import type { State } from "../state/state.ts";
import { findRaw } from "../typed.ts";
import { StaleRead } from "./failures.ts";

/** The attempts of a write after conflicts. Then the whole reconcile is retried. */
const ATTEMPTS = 10;

/** One controller's change to the finalizers of a resource. */
export interface FinalizerEdit {
  readonly name: string;
  readonly isAdded: boolean;
  /** Called for one edit of each write. */
  readonly onWrite: () => void;
}

type Pending = FinalizerEdit & PromiseWithResolvers<void>;

/** Serializes and merges the finalizer edits of each resource. */
export class Finalizers {
  readonly #state: State;
  readonly #pending = new Map<string, Set<Pending>>();

  constructor(state: State) {
    this.#state = state;
  }

  /** Resolves when the edit is stored. An addition throws `StaleRead` unless the resource runs. */
  edit(ref: Ref, edit: FinalizerEdit): Promise<void> {
    const key = `${ref.namespace}/${ref.type}/${ref.id}`;
    const pending = { ...edit, ...Promise.withResolvers<void>() };
    const queue = this.#pending.get(key);
    if (queue === undefined) void this.#drain(key, ref, new Set([pending]));
    else queue.add(pending);
    return pending.promise;
  }

  async #drain(key: string, ref: Ref, queue: Set<Pending>): Promise<void> {
    this.#pending.set(key, queue);
    try {
      for (let conflicts = 0; queue.size > 0;) {
        conflicts = await this.#write(ref, queue) ? 0 : conflicts + 1;
        if (conflicts < ATTEMPTS) continue;
        throw new StaleRead(
          `Cannot edit the finalizers of "${ref.id}": other writers keep changing the resource`,
        );
      }
    } catch (error) {
      for (const { reject } of queue) reject(error);
    }
    this.#pending.delete(key);
  }

  /** Stores queued edits and takes them off the queue. Returns false after a conflict. */
  async #write(ref: Ref, queue: Set<Pending>): Promise<boolean> {
    const stored = await findRaw(this.#state, ref);
    const present = stored?.metadata.finalizers ?? [];
    for (const edit of queue) {
      if (edit.isAdded && stored?.metadata.phase !== "running") {
        edit.reject(new StaleRead(`Cannot add a finalizer to "${ref.id}": it is being deleted`));
      } else if (present.includes(edit.name) === edit.isAdded) edit.resolve();
      else continue;
      queue.delete(edit);
    }
    const [first] = queue;
    if (stored === undefined || first === undefined) return true;
    const { metadata, protoSpec, yamlSpec } = stored;
    const { owner, phase } = metadata;
    // A user's concurrent update survives only versions that append exactly one finalizer.
    const batch = owner === "" && phase === "running" ? [first] : [...queue];
    // Unlike a spread, `concat` reserves no spare capacity in the stored array.
    const finalizers = present.filter((each) => !batch.some(({ name }) => name === each))
      .concat(batch.filter(({ isAdded }) => isAdded).map(({ name }) => name));
    try {
      await this.#state.update(
        { metadata: { ...metadata, finalizers }, protoSpec, yamlSpec },
        { owner, expectedPhase: phase, addsFinalizer: batch.length === 1 && first.isAdded },
      );
    } catch (error) {
      const code = codeOf(error);
      if (code === "conflict" || code === "phaseConflict" || code === "notFound") return false;
      throw error;
    }
    first.onWrite();
    for (const edit of batch) {
      queue.delete(edit);
      edit.resolve();
    }
    return true;
  }
}
