// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes a controller's own outputs and finalizers, and skips writes that would change nothing.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../base/errors.ts";
import type { Desired } from "../plan.ts";
import type { Ref, ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { State } from "../state/state.ts";
import { createResource, draftOf, hasContent } from "../typed.ts";
import { staleIfConflict } from "./failures.ts";
import { Finalizers } from "./finalizers.ts";

/** The dependencies of a {@linkcode StateWriter}. */
export interface WriterOptions {
  readonly state: State;
  /** The controller's name: owner of its outputs, finalizer on its inputs. */
  readonly name: string;
  readonly onWrite: () => void;
  /** Writers that share this merge their edits of finalizers. */
  readonly finalizers?: Finalizers;
}

/** Writes on behalf of one controller. */
export class StateWriter {
  readonly #state: State;
  readonly #finalizers: Finalizers;
  readonly #name: string;
  readonly #onWrite: () => void;

  constructor({ state, name, onWrite, finalizers = new Finalizers(state) }: WriterOptions) {
    this.#finalizers = finalizers;
    this.#state = state;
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
  addFinalizer({ metadata }: RawResource): Promise<void> {
    return this.#finalizers.edit(metadata, {
      name: this.#name,
      isAdded: true,
      onWrite: this.#onWrite,
    });
  }

  /** Removes the controller's finalizer from a resource, if it is present. */
  removeFinalizer({ metadata }: RawResource): Promise<void> {
    return this.#finalizers.edit(metadata, {
      name: this.#name,
      isAdded: false,
      onWrite: this.#onWrite,
    });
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
