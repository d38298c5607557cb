// SPDX-License-Identifier: AGPL-3.0-or-later

/** A git source with its commits in memory, whose clusters are played by the test. @module */

import { ok } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { gitSourceStatusController } from "../../../controllers/fleet/git_sources/git_source_status.ts";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { phaseWordOf, stateWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { OLD, startFleet } from "../staged_upgrades/testing_fleet.ts";
import {
  requestsOf,
  type SyncRequests,
} from "../../../controllers/fleet/git_sources/sync_requests.ts";

type Files = Record<string, string | Uint8Array>;

/** The template of a cluster. `more` is added to its `Cluster` document. */
export function templateOf(name: string, talos = OLD, more = "", kubernetes = "1.34.1"): string {
  return `kind: Cluster\nname: ${name}\ntalos: {version: v${talos}}\n` +
    `kubernetes: {version: v${kubernetes}}\n${more}\n---\nkind: ControlPlane\n`;
}

/** The clusters `a`, `b` and `c`, adopted by the source `fleet` with these settings. */
export async function startSourceFleet(settings: object = {}) {
  let files: Files = Object.fromEntries([..."abc"].map((id) => [`${id}.yaml`, templateOf(id)]));
  const remote = { isDown: false };
  const requests: SyncRequests = { sources: new Map() };
  const fleet = await startFleet((changes, state) => [gitSourceStatusController({
    changes,
    state,
    clock: systemClock,
    decompress: (bytes) => bytes,
    requests,
    release: () => Promise.resolve(),
    fetchCommit(_remote, { known }) {
      if (remote.isDown) return Promise.reject(new Error("no route to host"));
      const { commit, checkout } = commitOf(files);
      return Promise.resolve({ commit, hostKey: undefined, ...commit !== known && { checkout } });
    },
  })]);
  const { state } = fleet;
  const admin = await fleet.as("admin@example.com", "Admin");
  const status = () => {
    const spec = peekResource(state, GitSourceStatus, "fleet")?.spec;
    ok(spec);
    return spec;
  };
  /** Returns the source's reason code, and the states of the clusters in each staged upgrade. */
  const settle = async (ms = 0): Promise<string> => {
    await fleet.settle(ms);
    const upgrades = listResources(state, StagedUpgrade).map(({ spec }) =>
      `${phaseWordOf(spec)}: ${
        spec.clusters.map((each) => `${each.name} ${stateWordOf(each)}`).join(", ")
      }`
    );
    return [status().code || "Synced", ...upgrades.sort()].join("; ");
  };
  const configure = async (changes: object): Promise<string> => {
    const spec = {
      url: "https://git.example.com/fleet.git",
      account: "admin@example.com",
      ...settings,
      ...changes,
    };
    await retryOnConflict(() => putResource(admin.state, GitSource, { id: "fleet", spec }));
    return await settle();
  };
  await configure({});
  return {
    ...fleet,
    admin,
    remote,
    requests,
    status,
    settle,
    configure,
    configureMachine: fleet.configure,
    confirm(id: string): Promise<string> {
      requestsOf(requests, "fleet").confirmations = [id];
      return settle();
    },
    /** Commits files; `null` deletes one. */
    push(changes: Record<string, Files[string] | null>): Promise<string> {
      files = Object.fromEntries(
        Object.entries({ ...files, ...changes }).flatMap(([path, content]) =>
          content === null ? [] : [[path, content]]
        ),
      );
      return settle();
    },
  };
}
