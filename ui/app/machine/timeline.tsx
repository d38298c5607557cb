// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Timeline tab of a machine: machine events, user changes and applied configurations, newest
 * first.
 *
 * @module
 */

import { useState } from "react";
import { instantMs, writtenMs } from "../../../lib/cosi/resource.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { READS_HISTORY, useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Checkbox } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { shortType } from "../../core/text/type_name.ts";
import { type MachineProps, useAppliedDiffs } from "./machine_hooks.ts";

interface TimelineEntry {
  readonly timeMs: number;
  readonly kind: string;
  readonly text: string;
  readonly isFailure?: boolean;
  readonly to?: string;
  readonly diff?: string;
}

const FIRST = 100;

/** Renders the Timeline tab. */
export function MachineTimeline({ machine }: MachineProps) {
  const { id, created } = machine.metadata;
  const [services, setServices] = useParam("services");
  const [most, setMost] = useState(FIRST);
  const events = useCall(
    (api, signal) => api.client(HistoryService).machineEvents({ machine: id }, { signal }),
    [id],
    { repeatOn: { case: "machineEvents", value: id } },
  );
  const changes = useCall(
    (api, signal) =>
      api.client(HistoryService).listChanges({ search: id, limit: FIRST }, { signal }),
    [id],
    READS_HISTORY,
  );
  const diffs = useAppliedDiffs(machine).value ?? [];
  const moments: TimelineEntry[] = [
    ...events.value?.events.filter(({ kind, isFailure }) =>
      services || isFailure || kind !== "service"
    ) ?? [],
    ...(changes.value?.changes ?? []).map(({ timeMs, actor, verb, type, number }) => ({
      timeMs,
      kind: "change",
      text: `${shortType(type)} ${verb}${actor && ` by ${nameOf(actor)}`}`,
      to: `/changes?change=${number}`,
    })),
    ...diffs.map(({ metadata, spec }) => ({
      timeMs: writtenMs(metadata),
      kind: "configuration",
      text: "configuration change applied",
      diff: spec.diff,
    })),
    { timeMs: instantMs(created), kind: "server", text: "joined" },
  ].sort((a, b) => b.timeMs - a.timeMs);
  return (
    <Card title="Events">
      <Checkbox
        label="Include service events"
        value={services !== ""}
        onChange={(isOn) => setServices(isOn ? "1" : "")}
      />
      <Load of={events} what="the machine's events">{() => null}</Load>
      <Load of={changes} what="changes">{() => null}</Load>
      <ol className="time-line" aria-label="Timeline">
        {moments.slice(0, most).map(({ timeMs, kind, text, isFailure, to, diff }, index) => (
          <li key={diff ? timeMs : index} className={isFailure ? "wrong" : undefined}>
            <span className="muted">
              <Time ms={timeMs} />
            </span>
            <span className="muted">{kind}</span>
            {diff
              ? (
                <details>
                  <summary>{text}</summary>
                  <Diff unified={diff} />
                </details>
              )
              : to
              ? <Link to={to}>{text}</Link>
              : <Text value={text} />}
          </li>
        ))}
      </ol>
      {moments.length > most && (
        <div>
          <Button label="Show earlier" run={() => setMost(most + FIRST)} />
        </div>
      )}
    </Card>
  );
}
