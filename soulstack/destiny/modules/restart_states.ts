// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the modules that end the agent's own process. Such a task is alone in its request, and
 * the sender sends that request again to the next agent process, which reports the result.
 *
 * @module
 */

import type { RenderedTask } from "../../../proto/gen/soul/keeper_pb.ts";
import { parseDurationMs } from "./forms.ts";
import type { ModuleState } from "./module_state.ts";

export const RESTART_STATES = {
  "core.host.rebooted": {
    description:
      "Reboots the host, and waits until it is back, for 10 minutes or the task's `timeout`. Always changed: use it with `onchanges`.",
    params: {},
    result: [],
  },
  "core.agent.restarted": {
    description:
      "Restarts the agent's systemd unit, and waits until it has connected again. Does nothing on a host without a permanent agent.",
    params: {},
    result: [],
  },
} as const satisfies Record<string, ModuleState>;

/** The timeout of such a task that sets none. */
export const RESTART_TIMEOUT = "10m";

export function restartsAgent({ module }: Pick<RenderedTask, "module">): boolean {
  return Object.hasOwn(RESTART_STATES, module);
}

/** Returns how long a request waits for the next agent process, if it may be sent to that again. */
export function resumeWithinMs(
  { tasks: [task, second], dryRun }: { tasks: readonly RenderedTask[]; dryRun: boolean },
): number | undefined {
  if (dryRun || task === undefined || second !== undefined || !restartsAgent(task)) {
    return undefined;
  }
  return parseDurationMs(task.timeout || RESTART_TIMEOUT);
}
