// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The list of all pages, used by screens_test.ts and for screenshots. That test fails if a route is
 * missing here.
 *
 * @module
 */

import type { Page } from "playwright-core";

/** One screen. In its path, `MACHINE` and `CLUSTER` stand for the first of each. */
export interface Screen {
  readonly name: string;
  readonly path: string;
  /** A string in the request or subscription that loads one of its parts, if it loads any data. */
  readonly source?: string;
  /** Text that it shows while the cluster "one" is running. */
  readonly full: RegExp;
  /** Text that it shows on a server without machines. */
  readonly empty: RegExp;
  /** Text that it shows to a user without a role, if that is not "You are not allowed". */
  readonly forbidden?: RegExp;
}

/** In the order of the navigation. */
// deno-fmt-ignore
export const SCREENS: readonly Screen[] = [
  { name: "fleet", path: "/", source: "fleet", full: /2 machines/, empty: /No machine has connected/ },
  { name: "machines", path: "/machines", source: "fleet", full: /control plane/, empty: /No machine has connected/ },
  { name: "machine", path: "/machines/MACHINE", source: '"MachineStatuses', full: /1\.12\.11/, empty: /No machine has this UUID/ },
  { name: "clusters", path: "/clusters", source: '"Clusters.', full: /1\.34\.1/, empty: /No cluster yet/ },
  { name: "new-cluster", path: "/new-cluster", source: "TalosVersions", full: /Kubernetes/, empty: /No .*machine/i },
  { name: "adopt", path: "/adopt", source: '"Clusters.', full: /No import in progress/, empty: /No import in progress/ },
  { name: "classes", path: "/classes", source: "MachineClasses", full: /No machine classes yet/, empty: /No machine classes yet/ },
  { name: "sources", path: "/sources", source: "GitSourceService", full: /No git sources yet/, empty: /No git sources yet/ },
  { name: "upgrades", path: "/upgrades", source: "StagedUpgradeService/Watch", full: /No staged upgrades yet/, empty: /No staged upgrades yet/, forbidden: /No staged upgrades yet/ },
  { name: "backup-store", path: "/backup-store", source: "EtcdBackupStoreStatuses", full: /directory on the server/, empty: /directory on the server/ },
  { name: "bundles", path: "/bundles", source: "BundleService", full: /uses no bundles/, empty: /uses no bundles/ },
  { name: "cluster", path: "/clusters/CLUSTER", source: '"Clusters.', full: /1\.34\.1/, empty: /No such cluster/ },
  { name: "upgrade", path: "/clusters/CLUSTER/upgrade", source: '"Clusters.', full: /1\.12\.11/, empty: /No such cluster/ },
  { name: "configuration", path: "/clusters/CLUSTER/config", source: "ConfigPatches", full: /first-patch/, empty: /No such cluster/ },
  { name: "pod", path: "/clusters/CLUSTER/pods/kube-system/coredns-00001", source: "WorkloadService/GetPod", full: /emulating .*coredns/, empty: /No such pod/ },
  { name: "changes", path: "/changes", source: "ListChanges", full: /first-patch/, empty: /No changes yet/, forbidden: /No changes that you can view/ },
  { name: "add", path: "/add", source: "JoinTokenStatuses", full: /token/i, empty: /No machine|None/ },
  { name: "notifications", path: "/notifications", source: "NotificationService/Watch", full: /No notification target yet/, empty: /No notification target yet/ },
  { name: "doctor", path: "/doctor", source: "Diagnose", full: /ServerBackup|backup/, empty: /\d+ findings?, /, forbidden: /Not checked with your role/ },
  { name: "access", path: "/access", source: "IdentityStatuses", full: /admin@example/, empty: /admin@example/ },
  { name: "server", path: "/server", source: "BackendStatuses", full: /sqlite/i, empty: /sqlite/i },
  { name: "types", path: "/resources", full: /AccessPolicies/, empty: /AccessPolicies/, forbidden: /ClusterBootstrapStatuses/ },
  { name: "resources", path: "/resources/Clusters.omni.sidero.dev", source: '"Clusters.', full: /^one$/, empty: /No resources/ },
  { name: "resource", path: "/resources/Clusters.omni.sidero.dev/CLUSTER", source: '"Clusters.', full: /1\.34\.1/, empty: /no such resource/ },
];

/** The address of a screen. */
export function addressOf(
  { path }: Pick<Screen, "path">,
  machine = "00000000-0000-4000-8000-000000000000",
  cluster = "one",
): string {
  return `/ui${path.replace("MACHINE", machine).replace("CLUSTER", cluster)}`;
}

/** The progress indicators of page parts that are still loading. */
export function loadingParts(page: Page) {
  return page.getByRole("progressbar", { name: /^Loading (?!the page)/, includeHidden: true });
}

/** Waits until no part of a screen loads any more, and the browser has drawn it. */
export async function untilLoaded(page: Page): Promise<void> {
  await page.getByRole("heading", { level: 1 }).waitFor();
  await page.getByRole("progressbar", { name: /^Loading/, includeHidden: true }).first().waitFor({
    state: "detached",
  });
  await page.evaluate(
    "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
  );
}
