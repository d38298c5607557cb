// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Overview tab of a cluster: health, usage, nodes, access, versions, labels, changes. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { userLabelsOf } from "../../core/fleet/filter.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Labels } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { CPU, MEMORY, PODS } from "../usage/metrics.ts";
import { UsageCharts } from "../usage/usage_charts.tsx";
import { useUsage } from "../usage/usage_hook.ts";
import { useClusterSettings } from "./cluster_settings.tsx";
import { useMembers } from "./cluster_view.ts";
import { useClusterDownloads } from "./downloads.ts";
import { Independence } from "./overview_independence.tsx";
import { KeyFigures } from "./overview_key_figures.tsx";
import { Nodes } from "./overview_nodes.tsx";
import { RecentChanges } from "./overview_recent_changes.tsx";
import { Versions } from "./overview_versions.tsx";
import "./overview.css";

const CHARTS = [[CPU, MEMORY, PODS]];

/** Renders the Overview tab. */
export function OverviewTab({ cluster }: { readonly cluster: Resource<typeof Cluster> }) {
  const { id } = cluster.metadata;
  const settings = useClusterSettings([cluster.metadata]);
  const labels = userLabelsOf(cluster.metadata.labels);
  const [usage, members] = [useUsage("cluster", id), useMembers(id)];
  const { kubeconfig, talosconfig } = useClusterDownloads(id);
  const rows = members.value ?? [];
  const silent = rows.filter((row) => usage.value?.machines[row.id] === undefined).length;
  const isPartial = silent > 0 && silent < rows.length;
  return (
    <>
      <div className="key-figures">
        <KeyFigures
          id={id}
          members={rows}
          isLoading={members.status === "loading"}
          etcd={usage.value?.etcd}
        />
      </div>
      <UsageCharts
        of={usage}
        rows={CHARTS}
        note={isPartial && `Excludes ${count(silent, "machine")} without a current sample`}
      />
      <Columns
        aside={
          <>
            <Card title="Connect" help="access/kubectl">
              <div className="row downloads">
                <Button kind="primary" {...kubeconfig} />
                <Button {...talosconfig} />
              </div>
            </Card>
            <Versions cluster={cluster} action={settings.channel} />
            <Independence id={id} />
            <Card title="Labels" actions={[settings.labels]}>
              {Object.keys(labels).length > 0 ? <Labels labels={labels} /> : (
                <p className="muted">
                  None. Labels select clusters for waves and notifications.
                </p>
              )}
            </Card>
            <RecentChanges id={id} members={rows} />
          </>
        }
      >
        <Nodes id={id} members={members} usage={usage.value} />
      </Columns>
      {settings.dialog}
    </>
  );
}
