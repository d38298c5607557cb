// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Judges a CephCluster by the Ceph health checks that Rook copies into its status. A health check
 * that is not listed here fails, so a new Ceph release cannot weaken the preset.
 *
 * @module
 */

import { listedNames } from "../../../lib/base/words.ts";
import { asTree, readPod, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { parseGoDuration } from "../../../lib/lang/duration.ts";
import { type CheckTimes, type Evidence, listBeside, type Preset, textAt } from "./evidence.ts";

function anyOf(patterns: string): RegExp {
  return new RegExp(`^(?:${patterns.trim().split(/\s+/).join("|")})$`);
}

/** These can stand for months, and do not mean that a copy or a daemon is missing. */
const UNRELATED = anyOf(`
  AUTH_INSECURE_.+ RECENT_CRASH RECENT_MGR_MODULE_CRASH DAEMON_OLD_VERSION TELEMETRY_CHANGED
  DASHBOARD_DEBUG MON_MSGR2_NOT_ENABLED MON_DISK_LOW MON_DISK_BIG OLD_CRUSH_.+ PG_NOT_SCRUBBED
  PG_NOT_DEEP_SCRUBBED TOO_FEW_PGS TOO_MANY_PGS POOL_TOO_FEW_PGS POOL_TOO_MANY_PGS
  MANY_OBJECTS_PER_PG POOL_PG_NUM_NOT_POWER_OF_TWO POOL_APP_NOT_ENABLED POOL_NO_REDUNDANCY
  LARGE_OMAP_OBJECTS BLUEFS_SPILLOVER BLUESTORE_SLOW_OP_ALERT AUTH_EMERGENCY_CIPHERS_SET`);

/** The summary of OSDMAP_FLAGS if no flag hides a stopped OSD, or keeps one from catching up. */
const MAINTENANCE_FLAGS = /^(?:(?:noout|noscrub|nodeep-scrub),?)+ flag\(s\) set$/;

/** What stopped daemons cause while every placement group stays active. Rook sets `noout` in a drain. */
const DEGRADED = anyOf(`
  OSD_DOWN OSD_(?!ROOT)[A-Z]+_DOWN OSD_FLAGS TOO_FEW_OSDS PG_DEGRADED OBJECT_MISPLACED MON_DOWN
  MDS_INSUFFICIENT_STANDBY`);

/** These count before a wipe even if a user has muted them. */
const ABOUT_DATA = anyOf("PG_.+ OBJECT_.+ OSD_.*DOWN MON_DOWN MGR_DOWN");

/** Rook's default interval between two statuses, in seconds. */
const STATUS_INTERVAL = 60;
/** A status is stale after this many intervals. */
const STALE_INTERVALS = 3;
/** Ceph marks a silent OSD down after 20 s, and reports an inactive placement group 60 s later. */
const REPORT_DELAY_MS = 90_000;

/** The preset `rook-ceph`. */
export const ROOK_CEPH: Preset = {
  isRedundant: (evidence) => (cluster) =>
    whyUnknown(cluster, evidence) ??
      (healthOf(cluster) === "HEALTH_OK" ? undefined : describe(cluster, problemsOf(cluster))),
  survives: (evidence, nodes) => (cluster) =>
    whyUnknown(cluster, evidence) ?? whyAtRisk(cluster, evidence, nodes),
};

function healthOf(cluster: Tree): string {
  return textAt(cluster, "status", "ceph", "health");
}

/** Includes the muted health checks, which do not count toward `health`. */
function detailsOf(cluster: Tree): Tree {
  return asTree(valueAt(cluster, "status", "ceph", "details"));
}

function problemsOf(cluster: Tree): string[] {
  const details = detailsOf(cluster);
  return Object.keys(details).filter((code) =>
    code === "OSDMAP_FLAGS"
      ? !MAINTENANCE_FLAGS.test(textAt(details, code, "message"))
      : !UNRELATED.test(code)
  );
}

function describe(cluster: Tree, codes: readonly string[]): string | undefined {
  const details = codes.map((code) => `${code}: ${textAt(detailsOf(cluster), code, "message")}`);
  return codes.length === 0 ? undefined : `${healthOf(cluster)}, ${listedNames(details)}`;
}

function whyUnknown(cluster: Tree, { nowMs, sinceMs }: CheckTimes): string | undefined {
  const health = healthOf(cluster);
  if (health === "") return "Rook has not reported Ceph's health";
  if (health !== "HEALTH_OK" && Object.keys(detailsOf(cluster)).length === 0) return health;
  const checked = textAt(cluster, "status", "ceph", "lastChecked");
  const interval = textAt(cluster, "spec", "healthCheck", "daemonHealth", "status", "interval");
  const maxAgeMs = STALE_INTERVALS * Math.max(STATUS_INTERVAL, parseGoDuration(interval) ?? 0) *
    1000;
  if (!(Math.abs(nowMs - Date.parse(checked)) <= maxAgeMs)) {
    return `the status is stale, lastChecked is ${
      checked || "missing"
    }: check the Rook operator and the clocks`;
  }
  if (Date.parse(checked) >= sinceMs) return undefined;
  return `lastChecked is ${checked}: waiting for a status from after ${
    new Date(sinceMs).toISOString()
  }`;
}

/** Placement groups that are active while the nodes' OSDs are stopped have their data elsewhere. */
async function whyAtRisk(
  cluster: Tree,
  evidence: Evidence,
  nodes: readonly string[],
): Promise<string | undefined> {
  const problems = problemsOf(cluster).filter((code) =>
    healthOf(cluster) !== "HEALTH_OK" || ABOUT_DATA.test(code)
  );
  const serious = describe(cluster, problems.filter((code) => !DEGRADED.test(code)));
  if (serious !== undefined) return serious;

  const pods = (await listBeside(evidence, cluster, "pods")).map(readPod);
  for (const app of ["rook-ceph-osd", "rook-ceph-mon"]) {
    const { own = [], others = [] } = Object.groupBy(
      pods.filter(({ labels, isReady }) => labels.app === app && isReady),
      ({ node }) => nodes.includes(node) ? "own" : "others",
    );
    if (own.length === 0) continue;
    // The status still counts these daemons, so it must show that one host can be lost.
    const single = Object.keys(detailsOf(cluster)).filter((code) => code === "POOL_NO_REDUNDANCY");
    const isSpared = new Set(own.map(({ node }) => node)).size === 1 &&
      others.length > (app === "rook-ceph-mon" ? own.length : 0);
    const risk = describe(cluster, [...problems, ...single]) ??
      (isSpared ? undefined : `${others.length} of these pods are ready on other nodes`);
    if (risk !== undefined) {
      return `Ceph still uses ${listedNames(own.map(({ name }) => name))}: ${risk}`;
    }
  }

  // The replacement of an evicted OSD stays pending, and dates its eviction.
  const evictedMs = pods.filter(({ labels, node }) => labels.app === "rook-ceph-osd" && node === "")
    .map(({ createdMs }) => createdMs);
  if (problems.length + evictedMs.length === 0) return undefined;
  const sinceMs = Math.max(evidence.sinceMs, ...evictedMs) + REPORT_DELAY_MS;
  return whyUnknown(cluster, { nowMs: evidence.nowMs, sinceMs });
}
