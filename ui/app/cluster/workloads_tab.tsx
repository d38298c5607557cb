// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Workloads tab of a cluster: pods, exposed services, and the Kubernetes manifests that the
 * server applies.
 *
 * @module
 */

import { wordsOf } from "../../../lib/base/words.ts";
import {
  KubernetesSyncManifestResponse_ResponseType as ResponseType,
  ManagementService,
} from "../../../proto/gen/omni/management_pb.ts";
import { ClusterKubernetesManifestsStatusSpec_ManifestStatus_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import {
  ClusterKubernetesManifestsStatus,
  KubernetesUpgradeManifestStatus,
} from "../../../resources/kubernetes/manifests.ts";
import { ExposedService } from "../../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Api } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { path } from "../../core/hooks/host.ts";
import { useExisting, useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Table } from "../../core/parts/table.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { count } from "../../core/text/format.ts";
import { PodList } from "../workloads/pod_list.tsx";
import { clusterOperatorRole } from "./cluster_view.ts";

/** Renders the Workloads tab. */
export function WorkloadsTab({ id }: { readonly id: string }) {
  const services = useResources(ExposedService, { labels: { [LABEL_CLUSTER]: id } });
  const manifests = useExisting(ClusterKubernetesManifestsStatus, id);
  const objects = mapRemote(
    manifests,
    ({ spec }) =>
      Object.entries(spec.groups).flatMap(([owner, group]) =>
        Object.entries(group.manifests).map(([key, object]) => ({ ...object, owner, key }))
      ),
  );
  return (
    <div className="stack">
      <PodList cluster={id} />
      <Card title="Exposed services" flush>
        <Load
          of={services}
          what="exposed services"
          empty={
            <p className="muted">
              No exposed services. To expose a Service, enable the workload proxy for the cluster
              and annotate the Service.
            </p>
          }
        >
          {(rows) => (
            <Table
              label="Exposed services"
              rows={rows}
              idOf={({ metadata }) => metadata.id}
              columns={[
                { title: "Service", cell: ({ metadata, spec }) => spec.label || metadata.id },
                { title: "Port", cell: ({ spec }) => String(spec.port), width: 80, grow: 0 },
                {
                  title: "Address",
                  grow: 3,
                  cell: ({ spec: { error, url } }) =>
                    error ||
                    /^https?:\/\//.test(url) && (
                        <a href={url} target="_blank" rel="noreferrer">
                          <Text value={url} />
                        </a>
                      ),
                },
              ]}
            />
          )}
        </Load>
      </Card>
      <Card
        title="Manifests"
        flush
        summary={<Link to={path`/clusters/${id}/config?tab=manifests`}>Manage manifests</Link>}
      >
        {manifests.value?.spec.lastError && (
          <Notice tone="attention">
            <Text value={manifests.value.spec.lastError} />
          </Notice>
        )}
        <Load
          of={objects}
          what="manifests"
          empty={<p className="muted">No manifests.</p>}
        >
          {(rows) => (
            <Table
              label="Manifests"
              rows={rows}
              idOf={({ owner, key }) => `${owner} ${key}`}
              columns={[
                {
                  title: "Object",
                  cell: (row) => [row.namespace, row.name].filter(Boolean).join("/"),
                  grow: 2,
                },
                { title: "Kind", cell: (row) => row.kind, sort: (row) => row.kind },
                {
                  title: "Group",
                  cell: (row) => row.owner,
                  sort: (row) => row.owner,
                },
                {
                  title: "State",
                  sort: (row) => row.phase,
                  cell: ({ phase }) => (
                    <Badge tone={phase === Phase.APPLIED ? "running" : "changing"}>
                      {wordsOf(Phase[phase])}
                    </Badge>
                  ),
                },
              ]}
            />
          )}
        </Load>
      </Card>
      <BootstrapManifests id={id} />
    </div>
  );
}

/**
 * Compares and updates bootstrap manifests (kube-proxy, CoreDNS and others), which a Kubernetes
 * upgrade does not change.
 */
export function BootstrapManifests({ id }: { readonly id: string }) {
  const status = useExisting(KubernetesUpgradeManifestStatus, id);
  const propose = usePropose();
  const sync = async (api: Api, dryRun: boolean) =>
    (await Array.fromAsync(
      api.client(ManagementService).kubernetesSyncManifests({ dryRun }, {
        metadata: { context: id },
      }),
    ))
      .filter(({ responseType, skipped }) => responseType !== ResponseType.ROLLOUT && !skipped);
  const plan = async (api: Api): Promise<Plan> => {
    const changed = await sync(api, true);
    if (changed.length === 0) {
      return { steps: [], notes: ["All bootstrap manifests are up to date."] };
    }
    return {
      steps: [
        call(
          `Change ${count(changed.length, "object")}, and wait for the new pods`,
          async () => void await sync(api, false),
        ),
      ],
      basis: changed.map(({ path }) => path),
      detail: <Diff unified={changed.map(({ diff }) => diff).join("\n")} />,
      command: ctl("cluster", "manifests", id, "--apply"),
      weight: "restart",
    };
  };
  const run = () => propose({ title: `Update the bootstrap manifests of ${id}`, plan });
  return (
    <Card
      title="Bootstrap manifests"
      summary="kube-proxy, CoreDNS and others"
      actions={[{ label: "Compare", needs: clusterOperatorRole(id), run }]}
    >
      <Load
        of={status}
        what="bootstrap manifests"
        empty={<p className="muted">Not compared yet.</p>}
      >
        {({ spec: { outOfSync, lastFatalError } }) =>
          outOfSync === 0 && lastFatalError === ""
            ? <p className="muted">The bootstrap manifests are up to date.</p>
            : (
              <Notice tone={lastFatalError ? "attention" : "changing"}>
                <Text value={lastFatalError || `${count(outOfSync, "object")} out of date.`} />
              </Notice>
            )}
      </Load>
    </Card>
  );
}
