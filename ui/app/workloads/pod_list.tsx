// SPDX-License-Identifier: AGPL-3.0-or-later

/** The pods of a cluster. @module */

import { useMemo, useState } from "react";
import { type PodSummary, WorkloadService } from "../../../proto/gen/batuta/workloads_pb.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useHost, useParam } from "../../core/hooks/host.ts";
import { Badge, Notice, type Tone } from "../../core/parts/badge.tsx";
import { Checkbox } from "../../core/parts/form.tsx";
import { Section } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { count, formatNumber } from "../../core/text/format.ts";
import { matching } from "../../core/text/matching.ts";
import { MAX_PAGES, usePages } from "./paged.ts";
import { Filters, LoadAsUser, podPath, useScope } from "./parts.tsx";

/** The color of a pod's or container's status. */
export function toneOf(status: string, isHealthy: boolean): Tone {
  if (/^(?:Completed|Succeeded)$/.test(status)) return "offline";
  if (isHealthy) return "running";
  return /^(?:Running|Pending|Waiting|Terminating|ContainerCreating|PodInitializing|Init:\d)/
      .test(status)
    ? "changing"
    : "attention";
}

function columnsOf(cluster: string): Column<PodSummary>[] {
  return [
    {
      title: "Name",
      width: 160,
      grow: 5,
      sort: ({ name }) => name,
      cell: (pod) => <Link to={podPath(cluster, pod)}>{pod.name}</Link>,
    },
    {
      title: "Status",
      width: 160,
      sort: ({ status }) => status,
      cell: ({ status, healthy }) => <Badge tone={toneOf(status, healthy)}>{status}</Badge>,
    },
    { title: "Namespace", sort: (pod) => pod.namespace, cell: (pod) => pod.namespace },
    {
      title: "Ready",
      width: 70,
      grow: 0,
      cell: ({ readyContainers, containers }) => `${readyContainers}/${containers}`,
    },
    {
      title: "Restarts",
      width: 90,
      grow: 0,
      align: "end",
      sort: ({ restarts }) => restarts,
      cell: ({ restarts }) => formatNumber(restarts),
    },
    { title: "Node", grow: 2, sort: ({ node }) => node, cell: ({ node }) => node },
    {
      title: "Created",
      width: 110,
      grow: 0,
      sort: ({ createdMs }) => -createdMs,
      cell: ({ createdMs }) => <Time ms={createdMs} />,
    },
  ];
}

/** Lists the first page of pods, and all of them once the user searches or sorts. */
export function PodList({ cluster }: { readonly cluster: string }) {
  const { navigate } = useHost();
  const scope = useScope();
  const [[filter], [order], [only, setOnly]] = [useParam("q"), useParam("sort"), useParam("only")];
  const [wantsAll, setWantsAll] = useState(false);
  const pods = usePages(
    async (api, pageToken, signal) => {
      const request = { cluster, ...scope, pageToken };
      const { pods, ...page } = await api.client(WorkloadService).listPods(request, { signal });
      return { ...page, rows: pods };
    },
    [cluster, scope],
    wantsAll || filter || order || only ? MAX_PAGES : 1,
  );
  const { rows = [], remaining = 0, nextPageToken, isLoading, pages } = pods.value ?? {};
  const shown = useMemo(() => {
    const matches = matching(filter);
    return rows.filter(({ namespace, name, status, node, ip, healthy }) =>
      !(only && healthy) && matches(`${namespace}/${name} ${status} ${node} ${ip}`)
    );
  }, [rows, filter, only]);
  const columns = useMemo(() => columnsOf(cluster), [cluster]);
  const isCut = nextPageToken && !isLoading;
  const loaded = !nextPageToken
    ? count(rows.length, "pod")
    : `the first ${count(rows.length, "pod")}` +
      (remaining ? ` of ${formatNumber(rows.length + remaining)}` : "");
  return (
    <Section
      title="Pods"
      summary={pods.value &&
        `Showing ${filter || only ? `${formatNumber(shown.length)} of ` : ""}${loaded}`}
      actions={[
        ...isCut && pages === 1 ? [{ label: "Load all", run: () => setWantsAll(true) }] : [],
        { label: "Refresh", run: pods.retry },
      ]}
    >
      <Filters what="pods" rows={rows}>
        <Checkbox
          label="Only unhealthy"
          value={only !== ""}
          onChange={(isOn) => setOnly(isOn ? "unhealthy" : "")}
        />
      </Filters>
      {isCut && pages === MAX_PAGES && (
        <Notice tone="changing">There are more pods. Choose a namespace or a node.</Notice>
      )}
      <LoadAsUser
        of={mapRemote(pods, () => shown)}
        what="pods"
        empty={<p className="muted">{nextPageToken ? "No match yet." : "No pods match."}</p>}
      >
        {() => (
          <Table
            main
            label="Pods"
            rows={shown}
            columns={columns}
            idOf={({ namespace, name }) => `${namespace}/${name}`}
            onOpen={(pod) => navigate(podPath(cluster, pod))}
          />
        )}
      </LoadAsUser>
    </Section>
  );
}
