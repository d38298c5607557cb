// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's decision on the workloads that would stop a drain, and the report of those that stay down. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { parseAcceptedWorkloads } from "../../../resources/cluster/workload_names.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { type Confirmation, type ConfirmOptions, confirmOrChoose } from "../confirm.ts";

const MAX_NAMES = 10;

/** The options `--accept-downtime` and `--yes`. */
export interface DowntimeOptions extends ConfirmOptions {
  readonly acceptDowntime?: readonly string[] | undefined;
}

/** The workloads of `--accept-downtime`. */
export function acceptedOf({ acceptDowntime = [] }: DowntimeOptions): string[] {
  return parseAcceptedWorkloads(acceptDowntime);
}

/**
 * Asks one question, and returns the workloads whose downtime is accepted. Neither "y" nor `--yes`
 * accepts any.
 */
export async function confirmDrains(
  confirmation: Confirmation,
  atStake: readonly string[],
  options: DowntimeOptions,
): Promise<string[]> {
  const accepted = acceptedOf(options);
  const open = confirmation.name ? [] : atStake.filter((name) => !accepted.includes(name));
  if (open.length === 0) return await confirmOrChoose(confirmation, options).then(() => accepted);
  const question = `${confirmation.question} "accept" lets ${
    listedNames(open, MAX_NAMES)
  } go down, and "y" stops there.`;
  const accepts = await confirmOrChoose({ ...confirmation, question }, options, "accept");
  return accepts ? [...accepted, ...open] : accepted;
}

/** The end of a command's last line; empty if all drained workloads are back, or for a Reader. */
export async function describeStillDown(state: State, cluster: string): Promise<string> {
  const status = await findResource(state, ClusterDrainStatus, cluster).catch((error) => {
    if (codeOf(error) !== "permissionDenied") throw error;
  });
  const names = status?.spec.downWorkloads.map(({ name }) => name) ?? [];
  return names.length === 0 ? "" : oneLine(`; still down: ${listedNames(names, MAX_NAMES)}`);
}
