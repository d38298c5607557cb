// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes events of a cluster or a pod, newest first. @module */

import { useMemo, useState } from "react";
import { type KubernetesEvent, WorkloadService } from "../../../proto/gen/batuta/workloads_pb.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Checkbox } from "../../core/parts/form.tsx";
import { Section } from "../../core/parts/page.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { count, formatNumber } from "../../core/text/format.ts";
import { matching } from "../../core/text/matching.ts";
import { MAX_PAGES, usePages } from "./paged.ts";
import { Filters, LoadAsUser, podPath, useScope } from "./parts.tsx";

const SHOWN = 50;

/** Kubernetes cannot sort events, so all pages are needed to find the newest. */
function useEvents(request: { cluster: string; namespace: string; pod?: string }) {
  return usePages(
    async (api, pageToken, signal) => {
      const page = await api.client(WorkloadService).listEvents({ ...request, pageToken }, {
        signal,
      });
      return { rows: page.events, nextPageToken: page.nextPageToken };
    },
    [request],
    MAX_PAGES,
  );
}

function EventItem({ cluster, event }: { cluster: string | undefined; event: KubernetesEvent }) {
  const { kind, namespace, name, node } = event;
  const object = `${kind} ${[namespace, name].filter(Boolean).join("/")}`;
  return (
    <li>
      <div className="row">
        <Badge tone={event.warning ? "attention" : "offline"}>{event.reason}</Badge>
        {event.warning && <span className="unseen">Warning</span>}
        {cluster && (kind === "Pod" && namespace && name
          ? <Link to={podPath(cluster, event)}>{object}</Link>
          : <Text value={object} />)}
        <span className="muted">
          <Time ms={event.lastSeenMs} />
          {event.count > 1 && `, ${formatNumber(event.count)} times`}
          {node && kind !== "Node" && <Text value={`, on ${node}`} />}
        </span>
      </div>
      <Text lines value={event.message} />
    </li>
  );
}

/** With `cluster`, each event names its object. */
function Events({ of, filter = "", cluster }: {
  of: ReturnType<typeof useEvents>;
  filter?: string;
  cluster?: string;
}) {
  const [most, setMost] = useState(SHOWN);
  const events = useMemo(() => {
    const matches = matching(filter);
    return (of.value?.rows ?? []).filter(({ reason, kind, namespace, name, message }) =>
      matches(`${reason} ${kind} ${namespace}/${name} ${message}`)
    ).sort((a, b) => b.lastSeenMs - a.lastSeenMs);
  }, [of.value, filter]);
  return (
    <>
      {of.value?.nextPageToken && (
        <Notice tone="changing">
          {of.value.isLoading
            ? "More events are loading."
            : "There are more events, which may be newer. Choose a namespace, or only warnings."}
        </Notice>
      )}
      <LoadAsUser
        of={mapRemote(of, () => events)}
        what="events"
        empty={
          <p className="muted">No events match. Kubernetes keeps them for an hour by default.</p>
        }
      >
        {() => (
          <ul className="event-list" aria-label="Events">
            {events.slice(0, most).map((event) => (
              <EventItem key={event.uid} cluster={cluster} event={event} />
            ))}
          </ul>
        )}
      </LoadAsUser>
      {events.length > most && (
        <div className="row">
          <Button label="Show older events" run={() => setMost(most + 4 * SHOWN)} />
          <span className="muted">{formatNumber(most)} of {count(events.length, "event")}</span>
        </div>
      )}
    </>
  );
}

/** Renders the Events tab of a cluster. */
export function EventsTab({ cluster }: { readonly cluster: string }) {
  const [[filter], [type, setType]] = [useParam("q"), useParam("type")];
  const request = { cluster, ...useScope(), warningsOnly: type !== "" };
  const events = useEvents(request);
  return (
    <Section
      title="Kubernetes events"
      summary={events.value && count(events.value.rows.length, "event")}
      actions={[{ label: "Refresh", run: events.retry }]}
    >
      <Filters what="events" rows={events.value?.rows ?? []}>
        <Checkbox
          label="Only warnings"
          value={request.warningsOnly}
          onChange={(isOn) => setType(isOn ? "warning" : "")}
        />
      </Filters>
      <Events of={events} filter={filter} cluster={cluster} />
    </Section>
  );
}

/** Lists the events of one pod. */
export function PodEvents(request: { cluster: string; namespace: string; pod: string }) {
  return <Events of={useEvents(request)} />;
}
