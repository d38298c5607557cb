// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `--dry-run` for the commands that do not apply a change set.
 *
 * An older server ignores a request field that it does not know, and would act. So a dry run sets
 * `dry_run` only on a method that has had the field since its first release. Otherwise it calls a
 * method that never writes.
 *
 * @module
 */

import { oneLine } from "../../../lib/base/words.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { writeOutput } from "../../output_write.ts";
import { applyChange, canForce, planChanges, refusalOf } from "./change_set.ts";
import { formatEffects } from "./print.ts";

/** The option `--dry-run`. */
export interface DryRunOptions {
  readonly dryRun?: boolean;
}

/** The last line of a dry run. */
export const DRY_RUN = "Dry run: nothing was changed";

function formatAction(action: string, effects: readonly string[]): string {
  const heading = `Would ${oneLine(action)}${effects.length > 0 ? ":" : "."}`;
  return [heading, ...effects.map((effect) => `  ${oneLine(effect)}`)].join("\n");
}

/** Prints an action, such as "reboot machine worker-1", and its effects. */
export function printDryRun(action: string, effects: readonly string[] = []): void {
  writeOutput(`${formatAction(action, effects)}\n${DRY_RUN}\n`);
}

/**
 * Like {@linkcode printDryRun}, with the server's plan of the command's writes. A predicted problem
 * is only a warning, because it does not stop a direct write.
 *
 * @throws CodedError if the server would refuse a write.
 */
export async function planDryRun(
  channel: Channel,
  changes: readonly Change[],
  action: string,
  effects: readonly string[] = [],
): Promise<void> {
  const plan = await planChanges(channel, changes);
  if (!canForce(plan)) throw refusalOf(plan);
  const problems = plan.preview?.problems.map(({ text }) => `Warning: ${text}`) ?? [];
  const parts = [formatAction(action, effects), formatEffects(plan), ...problems, DRY_RUN];
  writeOutput(`${parts.filter(Boolean).join("\n")}\n`);
}

/** A change that gives a resource this whole content. */
export function writeOf<T extends ResourceType>(type: T, id: string, content: Content<T>): Change {
  return applyChange(draftOf(type, newMetadata(type, id), content));
}
