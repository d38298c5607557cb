// SPDX-License-Identifier: AGPL-3.0-or-later

/** Answers a query from the stored events and the change history, with the caller's permissions. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { EventList, EventQuery, HistoryEvent } from "../../../proto/gen/batuta/history_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { EVENT_KINDS } from "../../../resources/system/event_kinds.ts";
import { createFilteredView } from "../../view/filtered_view.ts";
import type { Stored } from "../history/event_encoding.ts";
import type { EventPages } from "../history/event_pages.ts";
import { type HistorySources, readableChanges, rolesOf } from "../history/readable.ts";
import { eventIdOf, eventOfChange, machineOfChange } from "./change_text.ts";
import { Link } from "../../../resources/link/link.ts";
import { LABEL_HARDWARE_UUID } from "../../../resources/labels.ts";

/** The history, and what decides who may read it. */
export interface EventSources extends HistorySources {
  readonly events: Pick<EventPages, "batches" | "oldestMs">;
}

type Position = Pick<HistoryEvent, "timeMs" | "id">;

/** An event that matches. Only those in the reply are worded. */
interface Match extends Position {
  readonly show: () => HistoryEvent;
}

const DEFAULT_LIMIT = 100;
/** Events in one reply. @limit Server */
const MAX_REPLY_EVENTS = 1_000;

function newestFirst(a: Position, b: Position): number {
  return b.timeMs - a.timeMs || (a.id < b.id ? 1 : -Number(a.id > b.id));
}

function invalid(problem: string): CodedError {
  return new CodedError("invalidArgument", `Cannot list events: ${problem}`);
}

/** Validates a query. `before` is the position that all its events precede. */
function filterOf(query: EventQuery) {
  const kinds = query.kinds.flatMap((word) => word.trim().toLowerCase() || []);
  const unknown = kinds.find((word) => !EVENT_KINDS.some((kind) => kind === word));
  if (unknown !== undefined) {
    const word = JSON.stringify(unknown.slice(0, 64));
    throw invalid(`there is no kind ${word}; the kinds are ${EVENT_KINDS.join(", ")}`);
  }
  const machine = query.machine === "" ? "" : parseMachineId(query.machine.trim());
  if (machine === undefined) throw invalid('the request field "machine" must be a UUID');
  const [, time, id = ""] = /^([\d.]{1,24})-([ce]\d{1,20})$/.exec(query.pageToken) ?? [];
  if (query.pageToken !== "" && !(Number(time) >= 0)) {
    throw invalid('"page_token" must be the "next_page_token" of an earlier reply');
  }
  return {
    machine,
    hasKind: (kind: string): boolean => kinds.length === 0 || kinds.includes(kind),
    hasCluster: (cluster: string): boolean => ["", cluster].includes(query.cluster.trim()),
    before: time ? { timeMs: Number(time), id } : { timeMs: query.untilMs || Infinity, id: "f" },
    limit: Math.min(MAX_REPLY_EVENTS, query.limit || DEFAULT_LIMIT),
  };
}

/** An event as a role may see it. */
function shownTo(role: Role, { event, operatorText, role: needed }: Stored): Match["show"] | false {
  const isAllowed = needed === ""
    ? satisfies(role, "Reader")
    : needed === "Operator"
    ? satisfies(role, "Operator")
    : role === "Admin";
  return isAllowed &&
    (() =>
      satisfies(role, "Operator")
        ? { ...event, text: operatorText || event.text }
        : { ...event, evidence: [] });
}

/** Lists the matching events, newest first. It reads no more pages than the reply needs. */
export async function listEvents(
  sources: EventSources,
  call: Caller,
  query: EventQuery,
): Promise<Pick<EventList, "events" | "nextPageToken">> {
  const { machine: uuid, hasKind, hasCluster, before, limit } = filterOf(query);
  const { authorizer, state, book, events } = sources;
  const visible = createFilteredView(authorizer, state, call);
  // A member keeps its ID when its hardware gets a new UUID.
  const [readmitted] = uuid === ""
    ? []
    : listResources(state, Link, { [LABEL_HARDWARE_UUID]: uuid });
  const machine = readmitted?.metadata.id ?? uuid;
  const sinceMs = Math.max(query.sinceMs, events.oldestMs);
  const isInRange = (at: Position): boolean => at.timeMs >= sinceMs && newestFirst(at, before) > 0;

  const changes = (hasKind("change") && !query.failuresOnly && book?.list() || []).filter((each) =>
    hasCluster(each.cluster) && isInRange({ timeMs: each.timeMs, id: eventIdOf(each) }) &&
    (machine === "" || machineOfChange(each) === machine)
  );
  const hostNameOf = (id: string) =>
    peekResource(visible, MachineStatus, id)?.spec.network?.hostname;
  let found = readableChanges(sources, call, changes).map((change): Match => ({
    timeMs: change.timeMs,
    id: eventIdOf(change),
    show: () => eventOfChange(change, hostNameOf),
  })).sort(newestFirst).slice(0, limit + 1);

  const roleOn = rolesOf(sources, call);
  const batches = events.batches().filter(({ cluster, kinds, oldestMs, newestMs }) =>
    hasCluster(cluster) && kinds.some(hasKind) && newestMs >= sinceMs &&
    oldestMs <= before.timeMs && roleOn({ cluster, timeMs: newestMs }) !== "None"
  ).sort((a, b) => b.newestMs - a.newestMs);
  for (const batch of batches) {
    const fromMs = found[limit]?.timeMs ?? sinceMs;
    if (batch.newestMs < fromMs) break;
    await longLoops.pause();
    const matches = batch.read((head) =>
      head.timeMs >= fromMs && head.timeMs <= before.timeMs && hasKind(head.kind) &&
      (machine === "" || head.machine === machine) && (head.isFailure || !query.failuresOnly)
    ).flatMap((stored): Match | [] => {
      const { event } = stored;
      const show = isInRange(event) && shownTo(roleOn(event), stored);
      return show ? { timeMs: event.timeMs, id: event.id, show } : [];
    });
    if (matches.length === 0) continue;
    found = [...found, ...matches].sort(newestFirst)
      .filter(({ id }, at, all) => id !== all[at - 1]?.id).slice(0, limit + 1);
  }
  const last = found.length > limit ? found[limit - 1] : undefined;
  return {
    events: found.slice(0, limit).map(({ show }) => show()),
    nextPageToken: last ? `${last.timeMs}-${last.id}` : "",
  };
}
