// SPDX-License-Identifier: AGPL-3.0-or-later

// The objects have the fields that the operators write:
// - Rook: pkg/operator/ceph/cluster/cephstatus.go and osd/labels.go
// - longhorn-manager: k8s/pkg/apis/longhorn/v1beta2/{volume,replica,node}.go
// - CloudNativePG: api/v1/cluster_types.go and pkg/reconciler/hibernation/status.go

import { match } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { checkDataSurvives, runHealthChecks } from "./health_checks.ts";
import { HEALTHY_KUBERNETES } from "./testing.ts";

/** The objects by the end of their API path. The first match wins. */
type Objects = Readonly<Record<string, readonly Tree[]>>;
/** A state, the result before a cordon, and the result before the wipe of node `a`. */
type Row = readonly [string, Objects, RegExp, RegExp];

const TARGET = { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } };
const NOW = Date.parse("2026-05-01T12:00:00Z");
const PASS = /^passes$/;
const { signal } = new AbortController();

const ago = (seconds: number): string => new Date(NOW - seconds * 1000).toISOString();
const ready = (isReady = true): Tree => ({
  conditions: [{ type: "Ready", status: isReady ? "True" : "False" }],
});

function nodes(...unready: string[]): Tree[] {
  return [..."abc"].map((name) => ({
    metadata: { name, labels: { "kubernetes.io/hostname": name } },
    status: ready(!unready.includes(name)),
  }));
}

function pod(app: string, nodeName: string, age = 600): Tree {
  const metadata = { name: `${app}-${nodeName}`, labels: { app }, creationTimestamp: ago(age) };
  return { metadata, spec: { nodeName }, status: ready(nodeName !== "") };
}

async function expect(text: string, rows: readonly Row[], wiped = ["a"]): Promise<void> {
  const times = { nowMs: NOW, sinceMs: NOW - 120_000 };
  for (const [state, objects, beforeCordon, beforeWipe] of rows) {
    const list = (_: unknown, path: string) => {
      const found = Object.entries(objects).find(([end]) => path.endsWith(`/${end}`));
      return found ? Promise.resolve(found[1]) : Promise.reject(new CodedError("notFound", ""));
    };
    const cordon =
      await runHealthChecks({ ...HEALTHY_KUBERNETES, list }, TARGET, text, signal, times) ??
        "passes";
    match(cordon, beforeCordon, `${state}, cordon: ${cordon}`);
    const wipe =
      await checkDataSurvives({ list }, TARGET, text, { ...times, nodes: wiped }, signal) ??
        "passes";
    match(wipe, beforeWipe, `${state}, wipe: ${wipe}`);
  }
}

Deno.test("a preset waits without its operator, and passes with nothing to protect", async () => {
  for (const preset of ["rook-ceph", "longhorn", "cloudnative-pg"]) {
    await expect(preset, [
      ["no CRD", {}, /install its operator/, /install its operator/],
      ["no objects", { cephclusters: [], volumes: [], clusters: [] }, PASS, PASS],
    ]);
  }
  await expect("- {preset: cloudnative-pg, namespace: shpo}", [
    ["a mistyped namespace", { "shpo/clusters": [], clusters: [{}] }, /no object/, /no object/],
  ]);
});

const osds = (...hosts: string[]): Tree[] => hosts.map((host) => pod("rook-ceph-osd", host));
const DRAINED = "PG_DEGRADED OSD_DOWN OSD_HOST_DOWN OSD_FLAGS MON_DOWN";

function ceph(
  codes: string,
  {
    health = codes ? "HEALTH_WARN" : "HEALTH_OK",
    age = 10,
    pods = osds(..."abc"),
    message = "why",
  } = {},
): Objects {
  const details = (codes.match(/\w+/g) ?? []).map((
    code,
  ) => [code, { severity: health, message }]);
  const status = { ceph: { health, lastChecked: ago(age), details: Object.fromEntries(details) } };
  return { cephclusters: [{ metadata: { namespace: "rook", name: "main" }, status }], pods };
}

Deno.test("rook-ceph judges Ceph's health checks and their age", async () => {
  const pods = osds("", "b", "c");
  await expect("rook-ceph", [
    ["healthy", ceph(""), PASS, PASS],
    ["old key types", ceph("AUTH_INSECURE_CLIENT_KEY_TYPE AUTH_INSECURE_KEYS_ALLOWED"), PASS, PASS],
    ["noout", ceph("OSDMAP_FLAGS", { message: "noout,noscrub flag(s) set" }), PASS, PASS],
    ["nodown", ceph("OSDMAP_FLAGS", { message: "nodown,noout flag(s) set" }), /nodown/, /nodown/],
    ["an unknown warning", ceph("NEW"), /rook\/main \(HEALTH_WARN, NEW: why\)/, /NEW/],
    ["a muted warning", ceph("NEW", { health: "HEALTH_OK" }), PASS, PASS],
    ["muted data loss", ceph("PG_AVAILABILITY", { health: "HEALTH_OK" }), PASS, /PG_AVAIL/],
    ["no quorum", ceph("error", { health: "HEALTH_ERR" }), /error: why/, /error: why/],
    ["no details", ceph("", { health: "HEALTH_WARN" }), /HEALTH_WARN/, /HEALTH_WARN/],
    ["no status", { cephclusters: [{}] }, /not reported/, /not reported/],
    ["the operator is down", ceph("", { age: 200 }), /stale/, /stale/],
    ["older than the event", ceph("", { age: 130 }), /from after/, /from after/],
    ["drained", ceph(DRAINED, { pods }), /PG_DEGRADED/, PASS],
    ["too early to tell", ceph(DRAINED, { pods, age: 60 }), /PG_DEGRADED/, /from after/],
    [
      "an OSD was just evicted",
      ceph("", { pods: [pod("rook-ceph-osd", "", 15)] }),
      PASS,
      /from after/,
    ],
    ["inactive without the node", ceph(`${DRAINED} PG_AVAILABILITY`, { pods }), /PG_/, /PG_AVAIL/],
    [
      "another host is down",
      ceph(DRAINED, { pods: osds("a", "c") }),
      /PG_/,
      /uses rook-ceph-osd-a/,
    ],
    ["a pool of size 1", ceph("POOL_NO_REDUNDANCY"), PASS, /POOL_NO_REDUNDANCY/],
    ["the only host", ceph("", { pods: osds("a") }), PASS, /still uses/],
    [
      "one of two monitors",
      ceph("", { pods: [..."ab"].map((host) => pod("rook-ceph-mon", host)) }),
      PASS,
      /mon-a/,
    ],
  ]);
  await expect("rook-ceph", [["two hosts at once", ceph(""), PASS, /still uses/]], ["a", "b"]);
});

function longhorn(
  summary: string,
  replicas: Readonly<Record<string, Tree>>,
  numberOfReplicas = 3,
  type?: string,
): Objects {
  const [state, robustness] = summary.split(" ");
  return {
    "volumes": [{
      metadata: { name: "pvc" },
      spec: { numberOfReplicas, ...type && { dataLayout: { type } } },
      status: { state, robustness, ownerID: "b" },
    }],
    "replicas": Object.entries(replicas).map(([nodeID, spec]) => ({
      spec: {
        volumeName: "pvc",
        nodeID,
        diskID: nodeID,
        active: true,
        healthyAt: ago(900),
        failedAt: "",
        ...spec,
      },
    })),
    "v1beta2/nodes": [..."abc"].map((diskUUID) => ({
      metadata: { name: diskUUID },
      status: { diskStatus: { default: { diskUUID, ...ready() } } },
    })),
    "nodes": nodes(),
    "pods": [pod("longhorn-manager", "b")],
  };
}

Deno.test("longhorn counts the usable replicas", async () => {
  const all = { a: {}, b: {}, c: {} };
  const failed = { failedAt: ago(60) };
  const healthy = longhorn("attached healthy", all);
  const detached = (replicas: Readonly<Record<string, Tree>>) =>
    longhorn("detached unknown", replicas);
  await expect("longhorn", [
    ["healthy", healthy, PASS, PASS],
    ["drained", longhorn("attached degraded", { ...all, a: failed }), /degraded, 2 of 3/, PASS],
    ["dead", { ...healthy, nodes: nodes("a") }, /2 of 3/, PASS],
    ["another node is dead", { ...healthy, nodes: nodes("c") }, /2 of 3/, /1 of 3/],
    [
      "rebuilding",
      longhorn("attached degraded", { ...all, c: { healthyAt: "" } }),
      /2 of 3/,
      /1 of 3/,
    ],
    ["degraded elsewhere", longhorn("attached degraded", { b: {} }), /1 of 3/, PASS],
    ["attaching", longhorn("attaching unknown", all), /attaching/, PASS],
    ["no manager", { ...healthy, pods: [] }, /stale/, /stale/],
    ["one replica", longhorn("attached healthy", { a: {} }, 1), PASS, /0 of 1 .* eviction/],
    ["faulted", longhorn("detached faulted", { a: failed, b: failed }), /faulted/, /0 of 3/],
    ["detached", detached(all), PASS, PASS],
    ["after an earlier removal", detached({ a: {}, b: {}, gone: {} }), PASS, /1 of 3 .* attach/],
    ["a reinstalled node", detached({ ...all, c: { diskID: "old" } }), PASS, /1 of 3/],
    ["an inactive replica", detached({ ...all, c: { active: false } }), PASS, /1 of 3/],
    ["never written", detached({ a: { healthyAt: "" } }), PASS, PASS],
    ["replicated", longhorn("attached healthy", all, 3, "replicated"), PASS, PASS],
    ["sharded", longhorn("attached healthy", {}, 1, "sharded"), PASS, /layout "sharded"/],
    ["degraded shards", longhorn("attached degraded", {}, 1, "sharded"), /degraded/, /layout/],
    ["detached shards", longhorn("detached unknown", {}, 1, "sharded"), PASS, /layout/],
  ]);
  await expect("longhorn", [
    ["a node without disks", longhorn("attached healthy", {}, 1, "sharded"), PASS, PASS],
  ], ["d"]);
});

function database(running: string, status: Tree = {}, hosts = "abc"): Objects {
  const instanceNames = [...hosts].map((host) => `db-${host}`);
  const annotations = { "cnpg.io/hibernation": status.conditions ? "on" : "off" };
  const pinned = (host: string) => ({
    matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [host] }],
  });
  return {
    clusters: [{
      metadata: { name: "db", annotations },
      spec: { instances: hosts.length },
      status: {
        phase: "Cluster in healthy state",
        instanceNames,
        currentPrimary: instanceNames.at(-1),
        ...running && { readyInstances: running.length },
        ...status,
      },
    }],
    pods: [...running].map((host) => pod("db", host)),
    nodes: nodes(),
    persistentvolumeclaims: instanceNames.map((name) => ({
      metadata: { name, labels: { "cnpg.io/cluster": "db" } },
      spec: { volumeName: name },
    })),
    persistentvolumes: [...hosts].map((host) => ({
      metadata: { name: `db-${host}` },
      spec: { nodeAffinity: { required: { nodeSelectorTerms: [pinned(host)] } } },
    })),
  };
}

Deno.test("cloudnative-pg counts the ready instances, and finds local volumes", async () => {
  const hibernated = { conditions: [{ type: "cnpg.io/hibernation", status: "True" }] };
  const deferred = { conditions: [{ type: "cnpg.io/hibernation", status: "False" }] };
  const persistentvolumes = [{ metadata: { name: "db-a" }, spec: { csi: {} } }];
  await expect("cloudnative-pg", [
    ["healthy", database("abc"), PASS, PASS],
    ["a supervised update", database("abc", { phase: "Waiting for user action" }), PASS, PASS],
    ["drained", database("bc"), /2 of 3 instances are ready\)/, PASS],
    [
      "wiped",
      { ...database("bc"), nodes: nodes().slice(1) },
      /claim db-a has left .* delete/,
      PASS,
    ],
    ["another instance is down", database("ac"), /2 of 3/, /1 of 3 instances/],
    ["the operator is down", database("ac", { readyInstances: 3 }), /stale, pod db-b/, /1 of 3/],
    [
      "failing over",
      database("abc", { phase: "Failing over", currentPrimary: "db-a" }),
      /Failing over/,
      /primary db-a/,
    ],
    ["one instance", database("a", {}, "a"), PASS, /volume of db-a; 0 of 1/],
    ["network storage", { ...database("", {}, "a"), persistentvolumes }, /0 of 1/, PASS],
    ["hibernated", database("", hibernated), PASS, /hibernated: resume it/],
    ["hibernated elsewhere", database("", hibernated, "bc"), PASS, PASS],
    ["too unhealthy to hibernate", database("c", deferred), /1 of 3/, /1 of 3/],
  ]);
});
