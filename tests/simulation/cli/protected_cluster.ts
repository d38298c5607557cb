// SPDX-License-Identifier: AGPL-3.0-or-later

/** Steps of the tests of deletion protection. @module */

import { match, ok } from "node:assert/strict";
import { nextTick } from "../../../lib/base/tick.ts";
import { createRemoteState } from "../../../lib/cosi/remote/client.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import type { Fixture } from "../world/fixture.ts";
import { openLocalChannel } from "./local_channel.ts";

/** The workers of the default fixture. */
export const WORKERS = ["worker-1", "worker-2", "worker-3"];

/** Calls the state API, as Terraform and `omnictl` do. */
export async function send(
  fixture: Fixture,
  call: (state: State) => Promise<unknown>,
): Promise<void> {
  const { services } = await fixture.site.user.client.connect();
  const channel = openLocalChannel(services, new AbortController().signal);
  await call(createRemoteState(channel)).finally(() => channel.close());
  await nextTick();
}

/** Allows these wipes, and returns a wait for them. */
export function allowWipes(fixture: Fixture, names: readonly string[]): () => Promise<void> {
  const ids = names.map((name) => fixture.machine(name).id);
  for (const id of ids) fixture.losses.erasable.add(id);
  return () =>
    fixture.site.until(
      `${names} are wiped`,
      () => ids.every((id) => fixture.machine(id).config === undefined),
    );
}

/** Waits, and returns the command that `explain` gives to a person. */
export async function expectHold(fixture: Fixture, count: number): Promise<string> {
  await fixture.wait(3);
  fixture.site.expect("nothing is wiped", true);
  const { output } = await fixture.run(["explain", "cluster", "one"]);
  match(output, new RegExp(`deletion protection.* would wipe ${count} machine`, "s"));
  const [command = ""] = /rollout approve one-\w+/.exec(output) ?? [];
  ok(command, output);
  return command;
}
