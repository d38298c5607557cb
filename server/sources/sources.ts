// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds, replaces and removes git sources, and runs a poller for each. @module */

import { CodedError, codeOf } from "../../base/errors.ts";
import { createKeyedLock } from "../../base/keyed_lock.ts";
import { sh } from "../../base/shell.ts";
import { listResources, peekResource, putResource, removeResource } from "../../cosi/typed.ts";
import type { AddGitSourceRequest, GitSourceSpec } from "../../proto/gen/batuta/git_source_pb.ts";
import { SourceReason } from "../../resources/reasons/source.ts";
import { GitSource } from "../../resources/source/git_source.ts";
import { releaseResources } from "./ownership.ts";
import type { Poller, PollerOptions } from "./poller.ts";
import { specOf } from "./settings.ts";
import { removeOrphanedStatuses, saveResult } from "./statuses.ts";

const MAX_SOURCES = 100;

/** The git sources of a server. */
export class GitSources {
  readonly #options: PollerOptions;
  readonly #pollers = new Map<string, Poller>();
  readonly #turns = createKeyedLock(1);

  constructor(options: Omit<PollerOptions, "exclusively">) {
    this.#options = { ...options, exclusively: (work) => this.#turns("inventories", work) };
  }

  /** Starts polling the stored sources. */
  async start(): Promise<void> {
    const { state } = this.#options;
    await removeOrphanedStatuses(state);
    for (const { metadata } of listResources(state, GitSource)) await this.#poll(metadata.id);
  }

  /** Stops all syncs. */
  close(): Promise<void> {
    return this.#turns("sources", async () => {
      await Promise.all([...this.#pollers.values()].map((poller) => poller.stop()));
    });
  }

  /** The poller of a source. */
  pollerOf(name: string): Poller | undefined {
    return this.#pollers.get(name);
  }

  /** A stored source. Throws `notFound`. */
  get(name: string): GitSourceSpec {
    const spec = peekResource(this.#options.state, GitSource, name)?.spec;
    if (spec !== undefined) return spec;
    throw new CodedError(
      "notFound",
      `There is no git source ${JSON.stringify(name.slice(0, 64))}; see "batuta ctl source list"`,
    );
  }

  /** Stores a source and starts its first sync. Also returns the source that it replaced. */
  add(
    request: AddGitSourceRequest,
  ): Promise<{ readonly spec: GitSourceSpec; readonly previous: GitSourceSpec | undefined }> {
    const { state, authorizer } = this.#options;
    const { name } = request;
    const action = `Cannot add git source ${JSON.stringify(name.slice(0, 64))}`;
    return this.#turns("sources", async () => {
      const previous = peekResource(state, GitSource, name)?.spec;
      if (previous !== undefined && !request.replace) {
        const command = sh`batuta ctl source add ${name} --replace`;
        throw new CodedError("alreadyExists", `${action}: it exists; change it with "${command}"`);
      }
      if (previous === undefined && state.snapshot(GitSource).length >= MAX_SOURCES) {
        throw new CodedError("resourceExhausted", `${action}: the limit is ${MAX_SOURCES} sources`);
      }
      const spec = await specOf(request, previous, authorizer).catch((error) => {
        if (codeOf(error) !== "invalidArgument") throw error;
        throw new CodedError("invalidArgument", `${action}: ${error.message}`);
      });
      await this.#whileStopped(name, async () => {
        await putResource(state, GitSource, { id: name, spec });
        const reason = SourceReason.GitSyncInProgress();
        await saveResult(state, name, { reason, commit: "", appliedCommit: "" });
      });
      return { spec, previous };
    });
  }

  /** Suspends or resumes a source. A sync that is running ends first. */
  suspend(name: string, suspended: boolean): Promise<void> {
    const { state } = this.#options;
    return this.#turns("sources", async () => {
      if (this.get(name).suspended === suspended) return;
      await this.#whileStopped(
        name,
        () => putResource(state, GitSource, { id: name, spec: { ...this.get(name), suspended } }),
      );
    });
  }

  /** Removes a source, and leaves its resources. */
  remove(name: string): Promise<GitSourceSpec> {
    const { state } = this.#options;
    return this.#turns("sources", async () => {
      const spec = this.get(name);
      await this.#whileStopped(name, async () => {
        await releaseResources(state, name);
        await removeResource(state, GitSource, name);
        await removeOrphanedStatuses(state);
      });
      return spec;
    });
  }

  async #whileStopped(name: string, work: () => Promise<void>): Promise<void> {
    const { state, signal } = this.#options;
    await this.#pollers.get(name)?.stop();
    this.#pollers.delete(name);
    try {
      await work();
    } finally {
      if (!signal.aborted && peekResource(state, GitSource, name)) await this.#poll(name);
    }
  }

  /** A server without sources never loads the git client or the template renderer. */
  async #poll(name: string): Promise<void> {
    const { Poller } = await import("./poller.ts");
    this.#pollers.set(name, new Poller(this.#options, name));
  }
}
