// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one cluster: its health, tabs and actions. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isProtected } from "../../../resources/cluster/deletion_protection.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { ClusterStatus, OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_TAINTED } from "../../../resources/labels.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useNow } from "../../core/hooks/now.ts";
import { useExisting, useResource } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Load, onDemand } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Link } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { ClusterProgress } from "../progress/cluster_progress.tsx";
import { useTemplateExport } from "../templates/export_action.tsx";
import { ClusterTimeline } from "../events/cluster_timeline.tsx";
import { EventsTab } from "../workloads/event_list.tsx";
import { backupRequest, BackupsTab } from "./backups_tab.tsx";
import { BlockedNotices, HealthBadge, NoCluster } from "./cluster_parts.tsx";
import {
  clusterDeletion,
  clusterLock,
  clusterProtection,
  isLockedCluster,
} from "./cluster_proposals.ts";
import {
  clusterBreadcrumbs,
  clusterOperatorRole,
  useClusterView,
  useMembers,
  useRunningVersions,
} from "./cluster_view.ts";
import { ControlPlaneTab } from "./control_plane_tab.tsx";
import { useClusterDownloads } from "./downloads.ts";
import {
  activitiesOf,
  badgeOf,
  formatHealthyCount,
  healthOf,
  listClusterProblems,
  restoreActivities,
} from "./health.ts";
import { MaintenanceTab, usePause } from "./maintenance.tsx";
import { OverviewTab } from "./overview_tab.tsx";
import { useProgress } from "./progress_hook.ts";
import { RestoreFollowUp } from "./restore_result.tsx";
import { ScaleDialog } from "./scale_dialog.tsx";
import { SetsTab } from "./sets_tab.tsx";
import { WorkloadsTab } from "./workloads_tab.tsx";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useProblems } from "../../core/hooks/problems.ts";
import { capitalize } from "../../core/text/format.ts";
import { useRollingReboot } from "./rolling_reboot.tsx";

const MembersTab = onDemand(async () => (await import("../access/members_tab.tsx")).MembersTab);

const TYPES = { named: [ClusterStatus, EtcdRecoveryStatus], labelled: [OngoingTask, MachineSet] };

/** Renders the cluster page. The parameter is the cluster name. */
export function ClusterScreen({ params: [id = ""] }: { readonly params: readonly string[] }) {
  const { navigate } = useHost();
  const propose = usePropose();
  const remote = useResource(Cluster, id);
  const view = useClusterView(id, TYPES).value;
  const pause = usePause(id, "Pause");
  const reboot = useRollingReboot(id);
  const template = useTemplateExport(id);
  const [scaled, scale] = useParam("scale");
  const cluster = remote.status === "gone" ? undefined : remote.value;
  const status = view?.(ClusterStatus).get(id);
  const activities = [
    ...restoreActivities(view?.(EtcdRecoveryStatus).get(id), status?.spec, useNow(20_000)),
    ...activitiesOf(view?.(OngoingTask).values() ?? []),
  ];
  const members = useMembers(id).value ?? [];
  const problems = listClusterProblems(useProblems().value?.obstacles ?? [], id);
  const [problem] = problems;
  const operations = useProgress(id).value?.operations ?? [];
  const own = healthOf(status?.spec, activities, members);
  const stopped = operations.find(({ obstacle }) => obstacle !== undefined);
  const health = badgeOf(own, operations, problems, status?.spec);
  const isLocked = cluster !== undefined && isLockedCluster(cluster);
  const policy = useExisting(RiskPolicy, RISK_POLICY_ID).value;
  const hasProtection = isProtected(cluster?.metadata, policy);
  const needs = clusterOperatorRole(id);
  const { identity } = usePermissions();
  const downloads = useClusterDownloads(id);
  const showBackups = () => navigate(path`/clusters/${id}?tab=backups`);
  const actions: Action[] = [
    { label: "Configuration", key: "e", run: () => navigate(path`/clusters/${id}/config`) },
    { label: "Upgrade", run: () => navigate(path`/clusters/${id}/upgrade`) },
    pause.action,
    downloads.kubeconfig,
    downloads.talosconfig,
    {
      label: "Back up etcd",
      needs,
      run: () => propose({ ...backupRequest(id), onDone: showBackups }),
    },
    reboot.action,
    template.action,
    { label: "Show changes", run: () => navigate(path`/changes?cluster=${id}`) },
    {
      label: isLocked ? "Unlock" : "Lock",
      needs,
      run: () => propose(clusterLock(id, !isLocked, identity)),
    },
    {
      label: `Turn ${hasProtection ? "off" : "on"} deletion protection`,
      needs,
      run: () => propose(clusterProtection(id, !hasProtection)),
    },
    {
      label: "Delete cluster",
      kind: "danger",
      needs,
      disabled: isLocked ? "The cluster is locked" : hasProtection && "Deletion protection is on",
      run: () => propose(clusterDeletion([id])),
    },
  ];
  const versions = useRunningVersions(id, remote.value);
  const outOfService = members.filter((each) => each.isOutOfService).length;
  const summary = [
    ...status ? [`${formatHealthyCount(status.spec.machines)} machines healthy`] : [],
    ...outOfService > 0 ? [`${outOfService} out of service`] : [],
    ...versions ? [`Talos ${versions.talos}`, `Kubernetes ${versions.kubernetes}`] : [],
  ];
  return (
    <Page
      title={id}
      crumbs={clusterBreadcrumbs(id).slice(0, 1)}
      summary={summary.join(" · ")}
      badge={cluster && view && <HealthBadge {...health} />}
      isHealthy={health.tone === "running"}
      actions={cluster?.metadata.phase === "running" ? actions : []}
      inner={[...view?.(MachineSet).keys() ?? []].map((set) => ({
        label: `Scale ${set}`,
        needs,
        run: () => scale(set),
      }))}
      why={[refOf(Cluster, id)]}
    >
      <Load of={remote} what="the cluster" empty={<NoCluster id={id} />}>
        {() =>
          cluster === undefined
            ? <Link to={path`/changes?cluster=${id}`}>See its last changes</Link>
            : (
              <div className="stack">
                <BlockedNotices cluster={cluster} />
                {LABEL_TAINTED in (status?.metadata.labels ?? {}) && (
                  <Notice tone="changing" title="Tainted">
                    Break-glass credentials have been issued for direct access to this cluster. They
                    work until the CAs are rotated.
                  </Notice>
                )}
                {problem && status?.spec.ready && activities.length === 0 && !stopped && (
                  <Notice tone="attention" title={capitalize(problem.reason)}>
                    {problem.nextStep}
                  </Notice>
                )}
                <ClusterProgress id={id} />
                <RestoreFollowUp id={id} />
                <Tabs
                  tabs={[
                    {
                      id: "overview",
                      label: "Overview",
                      render: () => <OverviewTab cluster={cluster} />,
                    },
                    { id: "machines", label: "Machines", render: () => <SetsTab id={id} /> },
                    {
                      id: "control-plane",
                      label: "Control plane",
                      render: () => <ControlPlaneTab id={id} />,
                    },
                    { id: "workloads", label: "Workloads", render: () => <WorkloadsTab id={id} /> },
                    {
                      id: "events",
                      label: "Events",
                      render: () => (
                        <>
                          <ClusterTimeline cluster={id} />
                          <EventsTab cluster={id} />
                        </>
                      ),
                    },
                    { id: "backups", label: "Backups", render: () => <BackupsTab id={id} /> },
                    {
                      id: "maintenance",
                      label: "Maintenance",
                      render: () => <MaintenanceTab id={id} />,
                    },
                    { id: "members", label: "Members", render: () => <MembersTab cluster={id} /> },
                  ]}
                />
                {scaled !== "" && (
                  <ScaleDialog
                    key={scaled}
                    cluster={id}
                    set={scaled}
                    onClose={() => scale("")}
                  />
                )}
                {pause.dialog}
                {reboot.dialog}
                {template.dialog}
              </div>
            )}
      </Load>
    </Page>
  );
}
