// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Offline bundles" page: what is imported, what is available, and what is missing. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type BundledVersion,
  type BundleInfo,
  BundleService,
  type ListBundlesReply,
} from "../../../proto/gen/batuta/bundle_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Time } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { formatList, formatNumber } from "../../core/text/format.ts";
import { ImportSteps } from "./import_steps.tsx";

const BUNDLE_COLUMNS: readonly Column<BundleInfo>[] = [
  { title: "Bundle", cell: ({ name }) => name, sort: ({ name }) => name },
  {
    title: "State",
    cell: ({ problem }) => (
      <Badge tone={problem ? "attention" : "running"}>{problem ? "damaged" : "complete"}</Badge>
    ),
  },
  { title: "Talos", cell: (row) => row.talosVersions.join(", "), isSpare: true },
  { title: "Kubernetes", cell: (row) => row.kubernetesVersions.join(", "), isSpare: true },
  { title: "Created", cell: ({ createdMs }) => <Time ms={createdMs} />, isSpare: true },
  { title: "Images", cell: ({ images }) => formatNumber(images), align: "end", isSpare: true },
  { title: "Size", cell: ({ sizeBytes }) => formatSize(sizeBytes), align: "end", isSpare: true },
];

const VERSION_COLUMNS: readonly Column<BundledVersion>[] = [
  { title: "Talos", cell: ({ version }) => version },
  { title: "Kubernetes", cell: ({ kubernetes }) => kubernetes.join(", "), grow: 2 },
  { title: "Architectures", cell: (row) => row.architectures.join(", "), isSpare: true },
  { title: "Extensions", cell: (row) => row.extensionSets.join("; "), grow: 3, isSpare: true },
];

/** The versions that clusters run although no bundle has them, with the names of those clusters. */
function findLacking(
  { versions }: ListBundlesReply,
  clusters: readonly Resource<typeof Cluster>[],
) {
  const lacking = (field: "talosVersion" | "kubernetesVersion", available: readonly string[]) =>
    Map.groupBy(
      clusters.filter(({ spec }) => !available.includes(spec[field])),
      ({ spec }) => spec[field],
    );
  return {
    Talos: lacking("talosVersion", versions.map(({ version }) => version)),
    Kubernetes: lacking("kubernetesVersion", versions.flatMap(({ kubernetes }) => kubernetes)),
  };
}

function Bundles({ reply }: { readonly reply: ListBundlesReply }) {
  const { bundles, versions, problems, offline, createOptions } = reply;
  const lacking = findLacking(reply, useResources(Cluster).value ?? []);
  const missing = [
    ...bundles.flatMap(({ name, problem }) => problem ? `Bundle ${name}: ${problem}` : []),
    ...problems.map((problem) => `Talos ${problem}`),
    ...Object.entries(lacking).flatMap(([product, groups]) =>
      [...groups].map(([version, clusters]) => {
        const names = formatList(clusters.map(({ metadata }) => metadata.id));
        return `The bundles do not provide ${product} ${version}. Clusters that use it: ${names}.`;
      })
    ),
  ];
  return (
    <>
      {missing.length > 0 && (offline || bundles.length > 0) && (
        <Notice tone={offline ? "attention" : "changing"} title="Missing">
          <MessageList of={missing} />
        </Notice>
      )}
      {bundles.length === 0
        ? (
          <Empty icon="archive" title="No bundles yet">
            {offline
              ? "This server is offline, so it offers no version until you import a bundle."
              : "A bundle lets machines install and upgrade without Internet access."}
          </Empty>
        )
        : (
          <Card title="Imported bundles" flush>
            <Table
              label="Bundles"
              rows={bundles}
              idOf={({ name }) => name}
              columns={BUNDLE_COLUMNS}
            />
          </Card>
        )}
      {versions.length > 0 && (
        <Card
          title="Available versions"
          summary={offline
            ? "the only versions that this server offers"
            : "in addition to the configured versions"}
          flush
        >
          <Table
            label="Versions"
            rows={versions}
            idOf={({ version }) => version}
            columns={VERSION_COLUMNS}
          />
        </Card>
      )}
      <ImportSteps
        options={createOptions}
        talos={[...lacking.Talos.keys()]}
        kubernetes={[...lacking.Kubernetes.keys()]}
        taken={bundles.map(({ name }) => name)}
      />
    </>
  );
}

/** Renders the "Offline bundles" page. */
export function BundlesScreen() {
  const remote = useCall((api) => api.client(BundleService).list({}), [], {
    repeatOn: { case: "bundles", value: true },
  });
  const disabled = (
    <Empty icon="archive" title="This server uses no bundles" help="install/air-gapped">
      To serve images to machines without Internet access, set registry.enabled to true in the
      server's configuration, and restart the server.
    </Empty>
  );
  return (
    <Page
      title="Offline bundles"
      summary="Talos, Kubernetes and workload images for an air-gapped site"
      help="install/air-gapped"
    >
      <Load of={remote} what="bundles" needs="Reader">
        {(reply) => reply.enabled ? <Bundles reply={reply} /> : disabled}
      </Load>
    </Page>
  );
}
