// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The "Control plane" tab of a cluster: etcd members, endpoints and the status of Kubernetes
 * components.
 *
 * @module
 */

import { wordsOf } from "../../../lib/base/words.ts";
import { formatSize } from "../../../lib/lang/size.ts";
import type { LiveView } from "../../../lib/cosi/resource.ts";
import {
  ConditionType,
  ControlPlaneStatusSpec_Condition_Status as Condition,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  ClusterEndpoint,
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus, EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { useResource } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { useUsage } from "../usage/usage_hook.ts";
import { Readiness } from "./cluster_parts.tsx";
import { useClusterView } from "./cluster_view.ts";
import { CONTROL_PLANE_CHANGING } from "./planned_downtime.ts";
import { useProgress } from "./progress_hook.ts";

const ETCD = { named: [], labelled: [EtcdRoster, ControlPlaneStatus, ClusterMachineStatus] };
const BALANCER = {
  named: [ClusterStatus, LoadBalancerStatus, LoadBalancerConfig, ClusterEndpoint],
  labelled: [],
};

/** Renders the "Control plane" tab. */
export function ControlPlaneTab({ id }: { readonly id: string }) {
  const [etcd, balancer] = [useClusterView(id, ETCD), useClusterView(id, BALANCER)];
  const parts = mapRemote(useResource(KubernetesStatus, id), ({ spec }) => [
    ...spec.staticPods.flatMap(({ nodename, staticPods }) =>
      staticPods.map(({ app, version, ready }) => ({ nodename, app, version, ready }))
    ),
    ...spec.nodes.map(({ nodename, kubeletVersion, ready }) => ({
      nodename,
      app: "kubelet",
      version: kubeletVersion,
      ready,
    })),
  ]);
  return (
    <div className="stack">
      <div className="split">
        <Card title="etcd">
          <Load of={etcd} what="the etcd members">{(view) => <Etcd id={id} view={view} />}</Load>
        </Card>
        <Card title="Endpoints">
          <Load of={balancer} what="endpoints">{(view) => <Endpoints id={id} view={view} />}</Load>
        </Card>
      </div>
      <Card title="Kubernetes">
        <Load
          of={parts}
          what="the Kubernetes components"
          empty={<p className="muted">The cluster's Kubernetes API has not responded yet.</p>}
        >
          {(rows) => (
            <Table
              label="Kubernetes components"
              rows={rows}
              idOf={(row) => `${row.nodename} ${row.app}`}
              columns={[
                { title: "Component", cell: (row) => row.app, sort: (row) => row.app, width: 180 },
                {
                  title: "Node",
                  cell: (row) => row.nodename,
                  sort: (row) => row.nodename,
                },
                {
                  title: "Version",
                  cell: (row) => row.version,
                  sort: (row) => row.version,
                },
                {
                  title: "State",
                  cell: (row) => <Readiness isReady={row.ready} />,
                  sort: (row) => Number(row.ready),
                },
              ]}
            />
          )}
        </Load>
      </Card>
    </div>
  );
}

function Etcd({ id, view }: { readonly id: string; readonly view: LiveView }) {
  const [[roster], [status]] = [view(EtcdRoster).values(), view(ControlPlaneStatus).values()];
  const faults = status?.spec.conditions.filter((one) => one.status !== Condition.Ready) ?? [];
  const named = useNamesIn([...faults.map(({ reason }) => reason), roster?.spec.error ?? ""]);
  const isPlanned = useProgress(id).value?.isControlPlaneChanging === true;
  const etcd = useUsage("cluster", id).value?.etcd;
  const members = (roster?.spec.members ?? []).map((member) => ({
    ...member,
    health: member.reason ||
      view(ClusterMachineStatus).get(member.machine)?.metadata
        .annotations[ANNOTATION_ETCD_HEALTH] ||
      "unknown",
  }));
  return (
    <>
      {isPlanned
        ? <p className="muted">{CONTROL_PLANE_CHANGING}</p>
        : faults.map(({ type, reason }) => (
          <Notice key={type} tone="attention" title={wordsOf(ConditionType[type])}>
            {named(reason)}
          </Notice>
        ))}
      {roster?.spec.error && !isPlanned && (
        <Notice tone="attention">{named(roster.spec.error)}</Notice>
      )}
      {members.length === 0 ? <p className="muted">No member is known yet.</p> : (
        <Table
          label="etcd members"
          rows={members}
          idOf={({ id }) => id}
          columns={[
            {
              title: "Member",
              cell: ({ hostname, isLearner, machine }) =>
                hostname +
                (isLearner ? " (learner)" : machine && machine === etcd?.leader ? " (leader)" : ""),
            },
            {
              title: "ID",
              cell: ({ id }) => <Text value={id} mono />,
              width: 150,
              grow: 0,
              isSpare: true,
            },
            {
              title: "Health",
              cell: ({ health }) =>
                health === "healthy" ? <Badge tone="running">healthy</Badge> : health,
            },
          ]}
        />
      )}
      {etcd && (
        <p className="muted">
          Database: {formatSize(etcd.size)}, of which {formatSize(etcd.sizeInUse)} in use
        </p>
      )}
    </>
  );
}

function Endpoints({ id, view }: { readonly id: string; readonly view: LiveView }) {
  const config = view(LoadBalancerConfig).get(id)?.spec;
  const lines = (texts: readonly string[] = []) =>
    texts.length === 0 ? "none" : texts.map((text) => (
      <div key={text}>
        <Text value={text} mono />
      </div>
    ));
  const api = <Readiness isReady={view(ClusterStatus).get(id)?.spec.kubernetesAPIReady} />;
  const balancer = <Readiness isReady={view(LoadBalancerStatus).get(id)?.spec.healthy} />;
  return (
    <Facts
      items={[
        ["Kubernetes API", api],
        ["Load balancer", balancer],
        ["Endpoint for machines", lines(config && [config.siderolinkEndpoint])],
        ["Control planes", lines(view(ClusterEndpoint).get(id)?.spec.managementAddresses)],
      ]}
    />
  );
}
