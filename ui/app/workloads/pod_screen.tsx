// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one pod: its containers, log and events. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import {
  type PodDetails,
  type PodDetails_Container as Container,
  WorkloadService,
} from "../../../proto/gen/batuta/workloads_pb.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path } from "../../core/hooks/host.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Text } from "../../core/parts/text.tsx";
import { ago, formatNumber } from "../../core/text/format.ts";
import { clusterBreadcrumbs } from "../cluster/cluster_view.ts";
import { PodEvents } from "./event_list.tsx";
import { useRefresh } from "./paged.ts";
import { LoadAsUser } from "./parts.tsx";
import { toneOf } from "./pod_list.tsx";
import { PodLog } from "./pod_log.tsx";

const COLUMNS: readonly Column<Container>[] = [
  { title: "Container", cell: ({ name, kind }) => kind ? `${name} (${kind})` : name },
  {
    title: "State",
    width: 190,
    cell: ({ state, ready }) => (
      <Badge tone={toneOf(state, ready)}>
        {state === "Running" && !ready ? "Running, not ready" : state}
      </Badge>
    ),
  },
  {
    title: "Restarts",
    width: 90,
    grow: 0,
    align: "end",
    cell: ({ restarts }) => formatNumber(restarts),
  },
  { title: "Previous run", width: 200, cell: ({ lastTermination }) => lastTermination },
  { title: "Image", width: 240, grow: 3, cell: ({ image }) => <Text mono value={image} /> },
];

function summaryOf(namespace: string, { phase, node, ip, owner, createdMs }: PodDetails): string {
  const created = createdMs > 0 && `created ${ago(createdMs, Date.now())}`;
  // A pod in a crash loop has the phase Running too, so the containers say more.
  return [
    phase !== "Running" && phase,
    `namespace ${namespace}`,
    node && `on ${node}`,
    ip,
    owner,
    created,
  ]
    .filter(Boolean).join(" · ");
}

function Details({ pod, details }: Parameters<typeof PodLog>[0]) {
  const { cluster, namespace, name } = pod;
  const log = {
    id: "log",
    label: "Log",
    render: () => <PodLog key={name} pod={pod} details={details} />,
  };
  const events = {
    id: "events",
    label: "Events",
    render: () => <PodEvents cluster={cluster} namespace={namespace} pod={name} />,
  };
  return (
    <div className="stack">
      {details.message && <Notice tone="attention">{details.message}</Notice>}
      {details.containers.filter(({ message }) => message).map((
        { name, state, ready, message },
      ) => <Notice key={name} tone={toneOf(state, ready)} title={name}>{message}</Notice>)}
      <Table
        label="Containers"
        rows={details.containers}
        idOf={({ name }) => name}
        columns={COLUMNS}
      />
      <Tabs tabs={details.node === "" ? [events] : [log, events]} />
    </div>
  );
}

/** Renders the page. The parameters are the cluster, the namespace and the pod's name. */
export function PodScreen({ params }: { readonly params: readonly string[] }) {
  const [cluster = "", namespace = "", name = ""] = params;
  const pod = { cluster, namespace, name };
  const found = useCall(
    (api, signal) => api.client(WorkloadService).getPod(pod, { signal }),
    [cluster, namespace, name],
  );
  useRefresh(found);
  // A deleted pod keeps its last state and its log on the page.
  const isMissing = found.status === "failed" && codeOf(found.error) === "notFound";
  const status = isMissing ? found.value ? "gone" : "ready" : found.status;
  return (
    <Page
      title={name}
      crumbs={[
        ...clusterBreadcrumbs(cluster),
        { label: "Pods", to: path`/clusters/${cluster}?tab=workloads&namespace=${namespace}` },
      ]}
      summary={found.value && summaryOf(namespace, found.value)}
      help="operate/web-interface#usage-and-logs"
    >
      <LoadAsUser
        of={{ ...found, status }}
        what="the pod"
        empty={<Empty title="No such pod">It may have been replaced by a new pod.</Empty>}
      >
        {(details) => <Details pod={pod} details={details} />}
      </LoadAsUser>
    </Page>
  );
}
