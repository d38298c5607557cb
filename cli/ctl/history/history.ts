// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl history`: lists and shows the changes that clients made. @module */

import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { pastContentText } from "../../../resources/text/past_change.ts";
import { hasMachineIds } from "../../../resources/machine/machine_ids.ts";
import { shortNameOf } from "../../../resources/text/type_names.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { type HostNames, readHostNames } from "../machine/name.ts";
import { printRows, timeOf } from "../output/rows.ts";
import { resolveResources } from "../resource/type_names.ts";
import { readCount, readSeconds } from "../usage.ts";
import type { Format } from "../output/formats.ts";

interface HistoryOptions extends ConnectOptions {
  readonly cluster?: string;
  readonly since?: string;
  readonly search?: string;
  readonly limit: string;
  readonly diff?: boolean;
  readonly output: Format;
}

/** Parses the number of a change; `undefined` if the word is a type instead. */
export function readChangeNumber(word: string, id: string | undefined): bigint | undefined {
  if (!/^\d{1,19}$/.test(word.trim())) return undefined;
  if (id !== undefined) throw usageError("pass either the number of a change, or a type and an ID");
  return BigInt(word);
}

/** Resolves the type and the ID by which the history is filtered. */
async function resolveFilter(
  state: State,
  word: string | undefined,
  name: string | undefined,
): Promise<{ type: string; id: string }> {
  if (word === undefined) return { type: "", id: "" };
  const { type, ids: [id = ""] } = await resolveResources(
    state,
    word,
    name === undefined ? [] : [name],
  );
  return { type, id };
}

/** The ID of a change's resource; for a machine, its hostname. */
export function shownIdOf(change: PastChange, names: HostNames): string {
  return hasMachineIds(change) ? names.inText(change.id) : change.id;
}

/** The diff between two contents of a resource. */
export async function diffOf(
  before: PastChange["before"],
  after: PastChange["after"],
): Promise<string> {
  const { diffTexts } = await import("../../../talos/config/diff.ts");
  return diffTexts(pastContentText(before), pastContentText(after));
}

function rowOf(change: PastChange, names: HostNames | undefined) {
  return {
    change: String(change.number),
    number: Number(change.number),
    time: timeOf(change.timeMs),
    user: change.actor,
    action: change.verb,
    cluster: change.cluster,
    type: names ? shortNameOf(change) : change.type,
    id: names ? shownIdOf(change, names) : change.id,
  };
}

/** The message for an empty list. A search may be for an operation that changes no resource. */
function whenEmpty(search: string): string {
  if (search.trim() === "") return "no changes";
  return "no changes match; operations such as a shutdown are in the audit log: " +
    sh`batuta ctl audit --search ${search.trim()}`;
}

/** Lists the matching changes, or shows one change. */
export async function runHistory(
  word: string | undefined,
  id: string | undefined,
  options: HistoryOptions,
): Promise<void> {
  const { output, since, cluster = "", search = "" } = options;
  const number = readChangeNumber(word ?? "", id);
  const limit = readCount("--limit", options.limit);
  const sinceMs = since === undefined
    ? 0
    : Date.now() - readSeconds("--since", since, "24h") * 1000;
  await withState(options, async (state, channel) => {
    const history = createClient(HistoryService, channel);
    const { changes, total } = number === undefined
      ? await history.listChanges({
        ...await resolveFilter(state, word, id),
        cluster: cluster.trim(),
        search,
        sinceMs,
        limit,
      })
      : { changes: [await history.readChange({ number })], total: 1 };
    const names = output === "table" || output === "wide"
      ? await readHostNames(state, changes.filter(hasMachineIds).map(({ id }) => id))
      : undefined;
    const layout = {
      key: "change",
      wide: [],
      dataOnly: ["number"],
      empty: whenEmpty(search),
    } as const;
    if (changes.length === 0 || !options.diff && number === undefined) {
      printRows(changes.map((change) => rowOf(change, names)), output, layout);
    } else {
      const rows = await Promise.all(changes.map(async (change) => {
        const { before, after } = number === undefined
          ? await history.readChange({ number: change.number })
          : change;
        const diff = before || after ? await diffOf(before, after) : "too large for the history\n";
        return { ...rowOf(change, names), diff };
      }));
      if (names === undefined) printRows(rows, output, layout);
      for (const { change, time, user, action, type, id, diff } of names ? rows : []) {
        const heading = `# ${change} ${time} ${type}/${id} ${action}${user && ` by ${user}`}`;
        writeOutput(`${oneLine(heading)}\n${diff}`);
      }
    }
    if (total > changes.length) {
      console.error(`${total - changes.length} older changes are not shown; --limit 0 lists all`);
    }
  });
}
