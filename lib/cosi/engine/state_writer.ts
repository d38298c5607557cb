// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes a controller's own outputs and finalizers, and skips writes that would change nothing.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../base/errors.ts";
import { type Desired, StaleRead } from "../plan.ts";
import type { Ref, ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { State } from "../state/state.ts";
import { createResource, draftOf, findRaw, hasContent } from "../typed.ts";
import { staleIfConflict } from "./failures.ts";
import { deferring } from "../state/write_outage.ts";

/** The attempts of a finalizer edit after write conflicts. Then the whole reconcile is retried. */
const FINALIZER_ATTEMPTS = 10;

/** The dependencies of a {@linkcode StateWriter}. */
export interface WriterOptions {
  readonly state: State;
  /** The controller's name: owner of its outputs, finalizer on its inputs. */
  readonly name: string;
  readonly onWrite: () => void;
}

/** Writes on behalf of one controller. */
export class StateWriter {
  readonly #state: State;
  readonly #name: string;
  readonly #onWrite: () => void;

  constructor({ state, name, onWrite }: WriterOptions) {
    // Outputs are derived again after a crash, and no call relies on one before it is stored.
    this.#state = deferring(state);
    this.#name = name;
    this.#onWrite = onWrite;
  }

  /** Creates or updates an output, unless it is already as desired. */
  async write(
    type: ResourceType,
    id: string,
    desired: Desired<ResourceType>,
    stored: RawResource | undefined,
  ): Promise<void> {
    const { spec, labels = {}, annotations = {} } = desired;
    const content = { spec: create(type.schema, spec), labels, annotations };
    const owner = this.#name;
    if (stored === undefined) {
      await this.#attempt(() => createResource(this.#state, type, id, content, owner));
    } else {
      const draft = draftOf(type, stored.metadata, content);
      if (hasContent(type, stored, draft)) return;
      await this.#attempt(() => this.#state.update(draft, { owner, expectedPhase: "running" }));
    }
  }

  /** Deletes an output, or tears it down if it has finalizers. Returns true when it is gone. */
  async remove({ metadata }: RawResource): Promise<boolean> {
    try {
      if (metadata.finalizers.length === 0 && await this.#destroy(metadata)) return true;
      if (metadata.phase !== "running") return false;
      const isReady = await this.#state.teardown(metadata, { owner: this.#name });
      this.#onWrite();
      return isReady && await this.#destroy(metadata);
    } catch (error) {
      if (codeOf(error) === "notFound") return true;
      throw error;
    }
  }

  /** Returns false if a finalizer was added concurrently. */
  async #destroy(ref: Ref): Promise<boolean> {
    try {
      await this.#state.destroy(ref, { owner: this.#name });
    } catch (error) {
      if (codeOf(error) === "conflict") return false;
      throw error;
    }
    this.#onWrite();
    return true;
  }

  /** Adds the controller's finalizer. Throws `StaleRead` if the resource is no longer running. */
  async addFinalizer(stored: RawResource): Promise<void> {
    await this.#editFinalizers(stored, (current) => {
      if (current === undefined || current.metadata.phase !== "running") {
        throw new StaleRead(
          `Cannot add a finalizer to "${stored.metadata.id}": it is being deleted`,
        );
      }
      const { finalizers } = current.metadata;
      // Unlike a spread, `concat` reserves no spare capacity in the stored array.
      return finalizers.includes(this.#name) ? undefined : finalizers.concat(this.#name);
    });
  }

  /** Removes the controller's finalizer from a resource, if it is present. */
  async removeFinalizer(stored: RawResource): Promise<void> {
    await this.#editFinalizers(stored, (current) => {
      const finalizers = current?.metadata.finalizers ?? [];
      return finalizers.includes(this.#name)
        ? finalizers.filter((finalizer) => finalizer !== this.#name)
        : undefined;
    });
  }

  async #editFinalizers(
    stored: RawResource,
    edit: (current: RawResource | undefined) => readonly string[] | undefined,
  ): Promise<void> {
    let current: RawResource | undefined = stored;
    for (let attempt = 0; attempt < FINALIZER_ATTEMPTS; attempt++) {
      const finalizers = edit(current);
      if (finalizers === undefined || current === undefined) return;
      const { metadata, protoSpec, yamlSpec }: RawResource = current;
      const addsFinalizer = finalizers.length > metadata.finalizers.length;
      try {
        await this.#state.update(
          { metadata: { ...metadata, finalizers }, protoSpec, yamlSpec },
          { owner: metadata.owner, expectedPhase: metadata.phase, addsFinalizer },
        );
        this.#onWrite();
        return;
      } catch (error) {
        const code = codeOf(error);
        if (code !== "conflict" && code !== "phaseConflict" && code !== "notFound") throw error;
      }
      current = await findRaw(this.#state, metadata);
    }
    throw new StaleRead(
      `Cannot edit the finalizers of "${stored.metadata.id}": other writers keep changing the resource`,
    );
  }

  async #attempt(write: () => Promise<unknown>): Promise<void> {
    try {
      await write();
    } catch (error) {
      throw staleIfConflict(error);
    }
    this.#onWrite();
  }
}

/** Throws `ownerConflict` unless the controller `name` owns the output. */
export function requireOwned(stored: RawResource, name: string): void {
  const { owner, type, id } = stored.metadata;
  if (owner === name) return;
  throw new CodedError(
    "ownerConflict",
    `Cannot write "${type}" "${id}": the resource is not owned by this controller: it belongs to ${
      owner === "" ? "a user" : `"${owner}"`
    }`,
  );
}
