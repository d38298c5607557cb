// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A property of all modules: whatever other tasks and applications have done to a module's result,
 * its next run changes only what its dry run reports.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { type RenderedTask, TaskStatus } from "../../proto/gen/soul/keeper_pb.ts";
import type { Target } from "./testing.ts";

export interface Sample {
  /** Variants of a task, such as two releases. Each round applies one of them. */
  readonly tasks: readonly RenderedTask[];
  /** The files and trees to watch and to disturb. */
  readonly paths?: string;
  /** Prints what else the module can change, as lines of a word in its summaries, a tab and a value. */
  readonly facts?: string;
  /** Scripts that change these facts. */
  readonly disturbances?: readonly string[];
}

/** What applications and people do to the path `$p`. Only root can change an owner. */
const PATH_DISTURBANCES = [
  '[ ! -f "$p" ] || [ -h "$p" ] || echo data >>"$p"',
  '[ -h "$p" ] || chmod o-r "$p"',
  '[ "$(id -u)" != 0 ] || chown -h 8:8 "$p"',
  '[ ! -d "$p" ] || [ -h "$p" ] || echo data >"$p/own"',
  '[ -d "$p" ] || rm "$p"',
];

/** Lists the entries without the bookkeeping of archives and Git. A rewritten file has a new time. */
async function observe(
  target: Target,
  { paths, facts = ":" }: Sample,
): Promise<Map<string, string>> {
  const find = String.raw`find ${paths} \( -name .git -o -name '.soul-archive-*' \) -prune -o \
    -type d -printf '%p\t%m %U %G\n' -o -printf '%p\t%m %U %G %l %s %T@\n' 2>/dev/null || :`;
  const lines = (await target.sh(`${paths ? find : ":"}\n${facts}`)).split("\n").filter(Boolean);
  return new Map(lines.sort().map((line) => line.split("\t", 2) as [string, string]));
}

/** An existing path must be named itself, unless it goes with its directory. */
function isReported(key: string, isNew: boolean, changes: readonly string[]): boolean {
  return changes.some((change) => {
    const words = change.split(/[\s,:]+/);
    const coversTree = change.startsWith("remove ") || isNew && /^(?:unpack|clone) /.test(change);
    return words.includes(key) || coversTree && words.some((word) => key.startsWith(`${word}/`));
  });
}

export async function checkReported(target: Target, sample: Sample, rounds: number): Promise<void> {
  const random = seededRandom(SEED);
  const pick = <T>(items: readonly T[]) => items[Math.floor(random() * items.length)];
  const history: string[] = [];
  let seen = new Map<string, string>();
  for (let round = 0; round < rounds; round++) {
    const paths = sample.paths ? [...seen.keys()].filter((key) => key.startsWith("/")) : [];
    const scripts = [
      ...[1, 2].flatMap(() =>
        paths[0] ? `p=${pick(paths)}; [ ! -e "$p" ] || ${pick(PATH_DISTURBANCES)}` : []
      ),
      (round > 0 && pick(sample.disturbances ?? [])) || ":",
    ];
    await target.sh(scripts.join("\n"));
    const task = pick(sample.tasks) as RenderedTask;
    history.push(...scripts, JSON.stringify([task.module, task.params]));
    const before = await observe(target, sample);
    const [dry] = await target.apply([task], true);
    const [real] = await target.apply([task]);
    seen = await observe(target, sample);
    const changes = dry?.changes ?? [];
    const changed = [...new Set([...before.keys(), ...seen.keys()])].filter((key) =>
      before.get(key) !== seen.get(key)
    );
    deepStrictEqual(
      {
        unreported: changed.filter((key) => !isReported(key, !before.has(key), changes)),
        result: [real?.status, real?.changes],
        hasChanged: changed.length > 0,
        failsAtOnce: round === 0 && real?.status === TaskStatus.FAILED,
      },
      {
        unreported: [],
        result: [dry?.status, changes],
        hasChanged: changes.length > 0,
        failsAtOnce: false,
      },
      `BATUTA_SEED=${SEED}\n${
        history.join("\n")
      }\ndry run: ${changes}${dry?.unpredictable}\nrun: ${real?.changes}${
        real?.error?.message ?? ""
      }\nchanged: ${changed}`,
    );
  }
}
