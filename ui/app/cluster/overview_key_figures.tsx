// SPDX-License-Identifier: AGPL-3.0-or-later

/** The figures at the top of a cluster's overview: machines, API, etcd and the last backup. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import { instantMs, type LiveView } from "../../../lib/cosi/resource.ts";
import type { Etcd } from "../../../proto/gen/batuta/usage_pb.ts";
import {
  backupIntervalMs,
  backupOverdueMs,
  EtcdBackupStatus,
} from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { path } from "../../core/hooks/host.ts";
import { Grid, Stat } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Time } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import { useClusterView } from "./cluster_view.ts";
import { formatDurationField } from "./duration_field.ts";
import { formatHealthyCount } from "./health.ts";

const TYPES = { named: [Cluster, ClusterStatus, KubernetesStatus, EtcdBackupStatus], labelled: [] };

interface FigureProps {
  readonly id: string;
  readonly members: readonly MachineRow[];
  /** `members` is not complete yet. */
  readonly isLoading: boolean;
  readonly etcd: Etcd | undefined;
}

/** Renders the four figures. Each links to the tab with its details. */
export function KeyFigures(props: FigureProps) {
  return (
    <Load of={useClusterView(props.id, TYPES)} what="the cluster's health">
      {(view) => (
        <Grid min={180}>
          <Health {...props} view={view} />
          <LastBackup id={props.id} view={view} />
        </Grid>
      )}
    </Load>
  );
}

function Health({ id, members, isLoading, etcd, view }: FigureProps & { readonly view: LiveView }) {
  const status = view(ClusterStatus).get(id)?.spec;
  const { healthy = 0, total = 0, requested = 0 } = status?.machines ?? {};
  const planes = members.filter(({ role }) => role === "control plane");
  const roles = `${count(planes.length, "control plane")}, ${
    count(members.length - planes.length, "worker")
  }`;
  // A machine that is down for a planned change is no fault.
  const toneOf = (rows: readonly MachineRow[]) =>
    rows.some(({ state }) => state === "attention" || state === "offline")
      ? "attention"
      : "changing";
  const expected = Math.max(total, requested);
  const isApiReady = status?.kubernetesAPIReady === true;
  const notReady = view(KubernetesStatus).get(id)?.spec.nodes.filter(({ ready }) => !ready);
  const nodes = notReady?.[0]
    ? `Not ready: ${formatList(notReady.map(({ nodename }) => nodename), 1)}`
    : notReady && "All nodes are ready";
  const leader = members.find((row) => row.id === etcd?.leader)?.name ?? "unknown";
  const details = path`/clusters/${id}?tab=control-plane`;
  return (
    <>
      <Stat
        label="Healthy machines"
        value={formatHealthyCount(status?.machines)}
        tone={expected === 0 ? undefined : healthy < expected ? toneOf(members) : "running"}
        note={members.length === expected
          ? roles
          : !isLoading && "The number of machines is changing"}
        to={path`/clusters/${id}?tab=machines`}
      />
      <Stat
        label="Kubernetes API"
        value={isApiReady ? "Ready" : "Not ready"}
        tone={isApiReady ? "running" : toneOf(planes)}
        note={isApiReady && nodes}
        to={details}
      />
      <Stat
        label="etcd database"
        value={etcd ? formatSize(etcd.size) : "–"}
        tone={etcd && (etcd.hasLeader ? "running" : toneOf(planes))}
        note={!etcd ? "No status from etcd" : etcd.hasLeader ? `Leader: ${leader}` : "No leader"}
        to={details}
      />
    </>
  );
}

function LastBackup({ id, view }: { readonly id: string; readonly view: LiveView }) {
  const [cluster, status] = [view(Cluster).get(id), view(EtcdBackupStatus).get(id)];
  const lastMs = instantMs(status?.spec.lastBackupTime);
  const intervalMs = cluster ? backupIntervalMs(cluster.spec, status?.spec) : 0;
  const problem = status?.spec.error
    ? "The last attempt failed"
    : cluster && backupOverdueMs(cluster, status) < Date.now() && "Overdue";
  const schedule = intervalMs > 0
    ? `Every ${formatDurationField(intervalMs / 1000)}`
    : "No schedule";
  return (
    <Stat
      label="Last backup"
      value={lastMs > 0 ? <Time ms={lastMs} /> : "Never"}
      tone={problem ? "attention" : intervalMs > 0 && lastMs > 0 ? "running" : undefined}
      note={problem || schedule}
      to={path`/clusters/${id}?tab=backups`}
    />
  );
}
