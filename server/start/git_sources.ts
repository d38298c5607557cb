// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects the controller of git sources to git, and registers its metric. @module */

import { retryOnConflict } from "../../lib/base/retry.ts";
import type { GitSourcePorts } from "../../controllers/fleet/git_sources/git_source_status.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { parseHostKeys } from "../../adapters/git/remote.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus, isAccepted } from "../../resources/git_sources/git_source_status.ts";
import { managerNameOf, managerOf, withoutManager } from "../../resources/git_sources/managed.ts";
import { removeGeneratedCredentials } from "../changes/credentials.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import type { Context } from "./context.ts";

/** Removes the source's annotation from all resources, and deletes its generated credentials. */
async function releaseResources(state: StateCore, name: string): Promise<void> {
  const release = async (ref: Ref): Promise<void> => {
    const stored = state.peek(ref);
    if (stored?.metadata.phase !== "running") return;
    const { metadata, protoSpec } = stored;
    const draft = { metadata: withoutManager(metadata), protoSpec, yamlSpec: "" };
    await state.update(draft, { owner: metadata.owner });
  };
  for (const type of CATALOGUE.filter(({ access }) => typeof access === "object")) {
    const marked = state.snapshot(type)
      .filter(({ metadata }) => managerOf(metadata) === managerNameOf(name));
    await Promise.all(marked.map(({ metadata }) => retryOnConflict(() => release(metadata))));
  }
  await removeGeneratedCredentials(state, GitSource, name);
}

/** Creates the ports of the controller. */
export function openGitSources(
  { registry, clock }: Context,
  state: StateCore,
  parts: Pick<GitSourcePorts, "changes" | "decompress">,
): GitSourcePorts {
  scrapedGauge(registry, {
    name: "batuta_git_source_synced",
    help:
      "1 while the latest commit of a git source is applied or its staged upgrade runs; 0 while its sync waits or fails",
    labelNames: ["source"],
  }, (add) => {
    for (const { metadata: { id } } of state.snapshot(GitSource)) {
      const status = peekResource(state, GitSourceStatus, id)?.spec;
      add(Number(status !== undefined && isAccepted(status)), id);
    }
  });
  return {
    ...parts,
    state,
    clock,
    requests: { sources: new Map() },
    release: (name) => releaseResources(state, name),
    fetchCommit: async (remote, options) => {
      const hostKeys = parseHostKeys(remote.hostKeys.join("\n"));
      return (await import("../../adapters/git/fetch.ts")).fetchCommit(
        { ...remote, hostKeys },
        options,
      );
    },
  };
}
