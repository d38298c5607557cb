// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Configuration page of a cluster: config patches, the image, manifests and secrets.
 *
 * @module
 */

import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { both } from "../../core/connection/remote.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { useResource, useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Link } from "../../core/parts/text.tsx";
import { BlockedNotices, NoCluster } from "../cluster/cluster_parts.tsx";
import {
  clusterBreadcrumbs,
  clusterOperatorRole,
  useMembers,
  useRunningVersions,
} from "../cluster/cluster_view.ts";
import { isSettled, useProgress } from "../cluster/progress_hook.ts";
import { ImageTab } from "./image_tab.tsx";
import { ManifestsTab } from "./manifests_tab.tsx";
import { PatchesTab } from "./patches_tab.tsx";
import { SecretsTab } from "./secrets_tab.tsx";

/** Renders the Configuration page. The parameter is the cluster name. */
export function ConfigurationScreen({ params: [id = ""] }: { readonly params: readonly string[] }) {
  const { navigate } = useHost();
  const remote = useResource(Cluster, id);
  const sets = useResources(MachineSet, { labels: { [LABEL_CLUSTER]: id } });
  const parts = both(sets, useMembers(id));
  const versions = useRunningVersions(id, remote.value);
  const progress = useProgress(id).value;
  const stopped = progress?.operations.find(({ kind, obstacle }) => kind === "config" && obstacle);
  const create: Action = {
    label: "New patch",
    kind: "primary",
    key: "n",
    needs: clusterOperatorRole(id),
    run: () => navigate(path`/clusters/${id}/config?new=1`),
  };
  const history: Action = {
    label: "Show changes",
    run: () => navigate(path`/changes?cluster=${id}`),
  };
  return (
    <Page
      title="Configuration"
      help="clusters/config-patches"
      crumbs={clusterBreadcrumbs(id)}
      actions={remote.value ? [history, create] : []}
      why={[refOf(Cluster, id)]}
      isHealthy={isSettled(progress)}
      summary={versions && `Talos ${versions.talos}`}
    >
      <Load of={remote} what="the cluster" empty={<NoCluster id={id} />}>
        {(cluster) => (
          <Load of={parts} what="the cluster's machines">
            {([sets, members]) => {
              const outline = { cluster, members, sets: sets.map(({ metadata }) => metadata.id) };
              return (
                <>
                  <BlockedNotices cluster={cluster} />
                  {stopped && stopped.phase !== "paused" && (
                    <Notice tone="attention" title={stopped.headline}>
                      <Link to={path`/clusters/${id}`}>Show the rollout</Link>
                    </Notice>
                  )}
                  <Tabs
                    tabs={[
                      {
                        id: "patches",
                        label: "Patches",
                        render: () => <PatchesTab outline={outline} create={create} />,
                      },
                      { id: "image", label: "Image", render: () => <ImageTab outline={outline} /> },
                      {
                        id: "manifests",
                        label: "Manifests",
                        render: () => <ManifestsTab id={id} />,
                      },
                      { id: "secrets", label: "Secrets", render: () => <SecretsTab id={id} /> },
                    ]}
                  />
                </>
              );
            }}
          </Load>
        )}
      </Load>
    </Page>
  );
}
