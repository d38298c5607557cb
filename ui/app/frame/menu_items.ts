// SPDX-License-Identifier: AGPL-3.0-or-later

/** The pages in the sidebar. @module */

import type { MenuItem } from "../../core/frame/sidebar.tsx";

/** The entries of the menu. */
// deno-fmt-ignore
export const MENU_ITEMS: readonly MenuItem[] = [
  { label: "Fleet", to: "/", key: "g f", icon: "grid", keywords: "home dashboard overview map" },
  { label: "Machines", to: "/machines", key: "g m", icon: "machine", keywords: "nodes hosts servers" },
  { label: "Clusters", to: "/clusters", key: "g c", icon: "cluster", also: ["/new-cluster", "/adopt"], keywords: "kubernetes" },
  { label: "Changes", to: "/changes", key: "g u", icon: "history", needs: "Reader", keywords: "history revert undo rollback audit" },

  { group: "Provisioning", label: "Add machines", to: "/add", key: "g n", icon: "plus", needs: "Operator", keywords: "join tokens providers" },
  { group: "Provisioning", label: "Machine classes", to: "/classes", icon: "tag", needs: "Reader", keywords: "selector pool" },
  { group: "Provisioning", label: "Git sources", to: "/sources", icon: "git", needs: "Admin", keywords: "gitops drift repository" },

  { group: "Operations", label: "Staged upgrades", to: "/upgrades", icon: "upgrade", keywords: "rollout canary waves" },
  { group: "Operations", label: "Doctor", to: "/doctor", icon: "check", keywords: "findings checks diagnose readiness" },
  { group: "Operations", label: "Notifications", to: "/notifications", icon: "bell", needs: "Admin", keywords: "alerts webhook slack email" },
  { group: "Operations", label: "Backup store", to: "/backup-store", icon: "database", needs: "Admin", keywords: "s3 bucket minio etcd snapshots" },
  { group: "Operations", label: "Offline bundles", to: "/bundles", icon: "archive", needs: "Reader", keywords: "air-gapped airgap registry" },

  { group: "Administration", label: "Access", to: "/access", key: "g a", icon: "lock", needs: "Admin", keywords: "users roles rbac policy" },
  { group: "Administration", label: "Server", to: "/server", key: "g s", icon: "pulse", needs: "Reader", keywords: "health version status" },
  { group: "Administration", label: "Resources", to: "/resources", key: "g r", icon: "code", keywords: "yaml cosi" },
];
