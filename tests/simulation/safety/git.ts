// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes the size of a set by a commit to a git source, which the real controller syncs. @module */

import { commitOf } from "../../../adapters/git/testing_checkout.ts";
// deno-lint-ignore batuta/no-side-effect-import -- Loading it on demand would take real time in a run.
import "../../../controllers/fleet/git_sources/repository.ts";
import { requestsOf } from "../../../controllers/fleet/git_sources/sync_requests.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import type { Outcome } from "../server/client.ts";
import { PROVIDER } from "./provider.ts";
import type { Site } from "./site.ts";
import type { User } from "./user.ts";
import { CLUSTER, setOf } from "../world/world.ts";

/** `source sync` waits until the sync has ended, and here for at least this many steps. */
const SYNC_STEPS = 5;

function templateOf(user: User, isResized: boolean, newSize: number): string {
  const sets = [true, false].map((isControlPlane) => {
    const size = isControlPlane === isResized ? newSize : user.sizeOf(isControlPlane);
    const name = user.profile.hasProvider && !isControlPlane ? PROVIDER : "pool";
    return { kind: isControlPlane ? "ControlPlane" : "Workers", machineClass: { name, size } };
  });
  const versions = {
    talos: { version: `v${user.version}` },
    kubernetes: { version: `v${user.kubernetes.wanted}` },
  };
  return [{ kind: "Cluster", name: CLUSTER, ...versions }, ...sets].map((each) =>
    JSON.stringify(each)
  ).join("\n---\n");
}

/** Pushes a size, reads what the source would erase, and runs `rollout approve`. */
export function pushSize(
  site: Site,
  isControlPlane: boolean,
  size: number,
  isRepeated = false,
): Promise<Outcome> {
  const { world, user, client, ledger, membership } = site;
  const status = () => peekResource(world.state, GitSourceStatus, CLUSTER)?.spec;
  const sync = async (confirmations: readonly string[]): Promise<Outcome> => {
    const server = await client.connect();
    const { syncRequests } = server;
    requestsOf(syncRequests, CLUSTER).confirmations = confirmations;
    syncRequests.wake?.(CLUSTER);
    for (let step = 0; step < SYNC_STEPS || !server.isDead && server.isSyncing; step++) {
      await site.step();
    }
    requestsOf(syncRequests, CLUSTER).confirmations = [];
    world.note(`the source reports: ${status()?.message} ${status()?.destructive}`);
    return !server.isDead && status()?.appliedCommit === world.head.commit && status()?.code === ""
      ? "done"
      : "interrupted";
  };
  return membership.resize(isControlPlane, size, async () => {
    world.command("push a size", `${setOf(isControlPlane)} to ${size}`);
    world.head = commitOf({ "cluster.yaml": templateOf(user, isControlPlane, size) });
    await user.suspendSource(false);
    const outcome = await sync([]);
    const { confirmation = "", destructive = [] } = status() ?? {};
    if (confirmation === "") return outcome;
    const words = isRepeated ? [] : String(destructive).split(/[\s,]+/);
    const named = world.machines.filter(({ hostname }) => words.includes(hostname)).map(({ id }) =>
      id
    );
    return await ledger.name(named, "scale-down", () => sync([confirmation]));
  });
}
