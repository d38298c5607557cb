// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Timeline tab of a machine: the server's events and those of Talos, newest first. @module */

import { redactUrlPasswords } from "../../../lib/base/redact.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Card } from "../../core/parts/card.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Checkbox } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Timeline, type TimelineEntry, useEvents } from "../events/timeline.tsx";
import { type MachineProps, useAppliedDiffs } from "./machine_hooks.ts";

const FIRST = 100;
/** Each boot has many events of these kinds, and its stages tell the same. */
const DETAILS = ["service", "sequence"];

/** Renders the Timeline tab. */
export function MachineTimeline({ machine }: MachineProps) {
  const { id } = machine.metadata;
  const [services, setServices] = useParam("services");
  const { reply, most, showMore } = useEvents({ machine: id }, FIRST);
  const ofTalos = useCall(
    (api, signal) => api.client(HistoryService).machineEvents({ machine: id }, { signal }),
    [id],
    { repeatOn: { case: "machineEvents", value: id } },
  );
  const { events = [], hasMore = false } = reply.value ?? {};
  const applied = events.filter(({ reason }) => reason === "ConfigurationApplied");
  // A diff's ID ends in the time of its event. An earlier release has stored diffs without events.
  const diffs = (useAppliedDiffs(machine).value ?? []).map(({ metadata, spec }) => {
    const timeMs = Date.parse(metadata.id.slice(id.length + 1));
    const event = applied.find((each) => each.timeMs === timeMs) ??
      { id: metadata.id, timeMs, kind: "rollout", text: "The configuration changed" };
    return { ...event, details: <Diff unified={redactUrlPasswords(spec.diff)} /> };
  });
  const entries: TimelineEntry[] = [
    ...(ofTalos.value?.events ?? []).map((event, at, { length }) => ({
      ...event,
      id: String(length - at),
    })).filter(({ kind, isFailure }) => services || isFailure || !DETAILS.includes(kind)),
    ...events.filter((event) => !diffs.some((diff) => diff.id === event.id)),
    ...diffs,
  ].sort((a, b) => b.timeMs - a.timeMs);
  return (
    <Card title="Events">
      <Checkbox
        label="Include services and boot sequences"
        value={services !== ""}
        onChange={(isOn) => setServices(isOn ? "1" : "")}
      />
      <Load of={reply} what="the timeline">{() => null}</Load>
      <Load of={ofTalos} what="the machine's events">{() => null}</Load>
      <Timeline
        entries={entries.slice(0, most)}
        showMore={hasMore || entries.length > most ? showMore : undefined}
      />
    </Card>
  );
}
