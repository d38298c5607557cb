// SPDX-License-Identifier: AGPL-3.0-or-later

/** What has happened in a cluster, above the Kubernetes events. @module */

import { EVENT_KINDS } from "../../../resources/system/event_kinds.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { capitalize } from "../../core/text/format.ts";
import { Timeline, useEvents } from "./timeline.tsx";

const FIRST = 15;
const KINDS = [
  { value: "", label: "All" },
  ...EVENT_KINDS.map((value) => ({ value, label: capitalize(value) })),
];

/** Renders the cluster's timeline with its filters. */
export function ClusterTimeline({ cluster }: { readonly cluster: string }) {
  const [[kind, setKind], [failures, setFailures]] = [useParam("kind"), useParam("failures")];
  const filter = { cluster, kinds: kind ? [kind] : [], failuresOnly: failures !== "" };
  const { reply, showMore } = useEvents(filter, FIRST);
  return (
    <Section title="Timeline">
      <div className="row">
        <Select inline label="Kind" options={KINDS} value={kind} onChange={setKind} />
        <Checkbox
          label="Only failures"
          value={filter.failuresOnly}
          onChange={(isOn) => setFailures(isOn ? "1" : "")}
        />
      </div>
      <Load of={reply} what="the timeline">
        {({ events, hasMore }) =>
          events.length === 0
            ? <p className="muted">Nothing is recorded.</p>
            : <Timeline entries={events} showMore={hasMore ? showMore : undefined} />}
      </Load>
    </Section>
  );
}
