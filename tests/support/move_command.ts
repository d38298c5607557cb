// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs `batuta ctl cluster move` in this process. @module */

import assert from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { withState } from "../../cli/ctl/connect.ts";
import { moveCluster, type MoveOptions } from "../../cli/ctl/move/move.ts";
import { CLUSTER, DEADLINE_MS } from "./emulated_cluster.ts";
import { within } from "./server_process.ts";

interface Server {
  readonly apiPort: number;
}

/** The options that select a server. */
export function connectionOf({ apiPort }: Server) {
  return { endpoint: `http://127.0.0.1:${apiPort}` };
}

/** Runs the command. */
export function move(
  from: Server,
  to: Server,
  options: Partial<MoveOptions> = {},
  say = (_line: string) => {},
): Promise<void> {
  const common = { say, untilMs: Date.now() + DEADLINE_MS };
  const all = { to: "other", yes: true, timeout: "4m", ...options };
  return withState(
    connectionOf(from),
    (state, channel) =>
      withState(connectionOf(to), (other, otherChannel) =>
        moveCluster(
          { ...common, state, channel },
          { ...common, state: other, channel: otherChannel },
          CLUSTER,
          all,
        )),
  );
}

/** Runs the command until it prints a text. */
export async function interrupt(
  from: Server,
  to: Server,
  text: string,
  abort = false,
): Promise<void> {
  const stop = (line: string) => assert.ok(!line.includes(text), "interrupted");
  assert.match(String(await move(from, to, { abort }, stop).catch(formatError)), /interrupted/);
}

/** Waits until a dry run passes. */
export async function untilMovable(from: Server, to: Server): Promise<void> {
  const check = () => move(from, to, { dryRun: true });
  await within(
    DEADLINE_MS,
    "it can move",
    () => check().then(() => true, () => systemClock.sleep(500).then(() => false)),
  ).catch(
    check,
  );
}
