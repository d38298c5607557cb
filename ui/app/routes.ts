// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Maps URL paths to pages. A `*` matches one path segment, which is passed to the page decoded.
 *
 * @module
 */

import type { ReactNode } from "react";
import { StartPage } from "./first_run/start_page.tsx";

/** A page whose code is loaded when it is first shown. */
export interface Route {
  readonly path: string;
  load(): Promise<(props: { params: readonly string[] }) => ReactNode>;
}

/** All routes. The first match is shown. */
export const ROUTES: readonly Route[] = [
  // Fleet and machines.
  { path: "/", load: () => Promise.resolve(StartPage) },
  {
    path: "/machines",
    load: async () => (await import("../core/machines/machines_page.tsx")).MachinesPage,
  },
  // Clusters.
  {
    path: "/clusters",
    load: async () => (await import("./clusters/clusters_screen.tsx")).ClustersScreen,
  },
  {
    path: "/new-cluster",
    load: async () => (await import("./new_cluster/new_cluster_screen.tsx")).NewClusterScreen,
  },
  { path: "/adopt", load: async () => (await import("./adoption/adopt_screen.tsx")).AdoptScreen },
  {
    path: "/classes",
    load: async () => (await import("./classes/classes_screen.tsx")).ClassesScreen,
  },
  {
    path: "/sources",
    load: async () => (await import("./git_sources/sources_screen.tsx")).SourcesScreen,
  },
  {
    path: "/upgrades",
    load: async () => (await import("./staged_upgrades/upgrades_screen.tsx")).UpgradesScreen,
  },
  {
    path: "/backup-store",
    load: async () => (await import("./backup_store/backup_store_screen.tsx")).BackupStoreScreen,
  },
  {
    path: "/bundles",
    load: async () => (await import("./bundles/bundles_screen.tsx")).BundlesScreen,
  },
  {
    path: "/clusters/*",
    load: async () => (await import("./cluster/cluster_screen.tsx")).ClusterScreen,
  },
  {
    path: "/clusters/*/upgrade",
    load: async () => (await import("./upgrade/upgrade_screen.tsx")).UpgradeScreen,
  },
  {
    path: "/clusters/*/config",
    load: async () =>
      (await import("./configuration/configuration_screen.tsx")).ConfigurationScreen,
  },
  {
    path: "/clusters/*/pods/*/*",
    load: async () => (await import("./workloads/pod_screen.tsx")).PodScreen,
  },
  // Machine details and server administration.
  {
    path: "/machines/*",
    load: async () => (await import("./machine/machine_screen.tsx")).MachineScreen,
  },
  { path: "/add", load: async () => (await import("./add/add_screen.tsx")).AddScreen },
  {
    path: "/changes",
    load: async () => (await import("./changes/changes_screen.tsx")).ChangesScreen,
  },
  {
    path: "/notifications",
    load: async () =>
      (await import("./notifications/notifications_screen.tsx")).NotificationsScreen,
  },
  { path: "/doctor", load: async () => (await import("./doctor/doctor_screen.tsx")).DoctorScreen },
  { path: "/access", load: async () => (await import("./access/access_screen.tsx")).AccessScreen },
  { path: "/server", load: async () => (await import("./server/server_screen.tsx")).ServerScreen },
  {
    path: "/resources",
    load: async () => (await import("./resources/types_screen.tsx")).TypesScreen,
  },
  {
    path: "/resources/*",
    load: async () => (await import("./resources/resources_screen.tsx")).ResourcesScreen,
  },
  {
    path: "/resources/*/*",
    load: async () => (await import("./resources/resource_screen.tsx")).ResourceScreen,
  },
];
