// SPDX-License-Identifier: AGPL-3.0-or-later

/** A list of events, newest first, and the hook that reads them. @module */

import { type ReactNode, useState } from "react";
import { type HistoryEvent, HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { useCall } from "../../core/hooks/call.ts";
import { Button } from "../../core/parts/button.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import "./timeline.css";

/** One line of a timeline. */
export interface TimelineEntry
  extends
    Pick<HistoryEvent, "id" | "timeMs" | "kind" | "text">,
    Partial<Pick<HistoryEvent, "isFailure" | "change" | "evidence">> {
  /** Shown when the line is opened, in place of the evidence. */
  readonly details?: ReactNode;
}

interface Filter {
  readonly cluster?: string;
  readonly machine?: string;
  readonly kinds?: string[];
  readonly failuresOnly?: boolean;
}

/** Last night's events would all be "9 h ago". */
const CLOCK = new Intl.DateTimeFormat("en-GB", {
  day: "numeric",
  month: "short",
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
});

/** Reads the newest `first` events of a cluster or machine, and more on request. */
export function useEvents(filter: Filter, first: number) {
  const [most, setMost] = useState(first);
  const { cluster, machine = "" } = filter;
  const reply = useCall(
    async (api, signal) => {
      const events: HistoryEvent[] = [];
      let pageToken = "";
      do {
        const request = { ...filter, limit: most - events.length, pageToken };
        const page = await api.client(HistoryService).listEvents(request, { signal });
        events.push(...page.events);
        pageToken = page.nextPageToken;
      } while (pageToken !== "" && events.length < most);
      return { events, hasMore: pageToken !== "" };
    },
    [JSON.stringify(filter), most],
    {
      repeatOn: cluster === undefined
        ? { case: "machineEvents", value: machine }
        : { case: "clusterEvents", value: cluster },
    },
  );
  return { reply, most, showMore: () => setMost(most + 100) };
}

function Sentence({ text, change, evidence = [], details }: TimelineEntry) {
  if (change) return <Link to={`/changes?change=${change}`}>{text}</Link>;
  if (!details && evidence.length === 0) return <Text value={text} />;
  return (
    <details>
      <summary>
        <Text value={text} />
      </summary>
      {details ?? (
        <pre>
          <Text lines value={evidence.join("\n")} />
        </pre>
      )}
    </details>
  );
}

/** Renders the entries, and with `showMore` a button for earlier ones. */
export function Timeline({ entries, showMore }: {
  readonly entries: readonly TimelineEntry[];
  readonly showMore: (() => void) | undefined;
}) {
  return (
    <>
      <ol className="time-line" aria-label="Timeline">
        {entries.map((entry) => (
          <li key={entry.id} className={entry.isFailure ? "wrong" : undefined}>
            <time className="muted" title={new Date(entry.timeMs).toString()}>
              {CLOCK.format(entry.timeMs)}
            </time>
            <span className="muted">
              {entry.kind}
              {entry.isFailure && <span className="unseen">, failure</span>}
            </span>
            <Sentence {...entry} />
          </li>
        ))}
      </ol>
      {showMore && (
        <div>
          <Button label="Show earlier" run={showMore} />
        </div>
      )}
    </>
  );
}
