// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { findFlagRisks } from "./flags.ts";
import { configOf, document, risksOf } from "./testing.ts";

const STOCK = "ghcr.io/siderolabs/kubelet";

function kubelet(image: string, flag: string): string {
  return `machine: {kubelet: {image: "${image}", extraArgs: {${flag}: "1"}}}`;
}

function verdictOf(patch: string, talosVersion?: string): string {
  return findFlagRisks(configOf([patch]), undefined, talosVersion)
    .map(({ reason, isAccepted }) => `${isAccepted ? "warns" : "holds"}: ${reason.message}`).join();
}

Deno.test("an unknown flag is held only for a stock image whose flags are known", () => {
  const cases: [patch: string, RegExp][] = [
    [kubelet(`${STOCK}:v1.34.1`, "max-podz"), /^holds: kubelet 1.34 .*mean --max-pods\?/],
    [kubelet(`${STOCK}:v1.38.0-slim`, "max-podz"), /^holds: kubelet 1.38 /],
    [kubelet(`${STOCK}:v1.35.0`, "pod-infra-container-image"), /^holds/],
    [kubelet(`${STOCK}:v1.34.1`, "pod-infra-container-image"), /^$/],
    [kubelet(`${STOCK}:v1.34.1`, "max_pods"), /^$/],
    [kubelet(`${STOCK}:v1.99.0`, "max-podz"), /^warns: the stock kubelet 1.38 /],
    [kubelet(`${STOCK}:v1.38.0-rc.0`, "max-podz"), /^warns/],
    [kubelet("example.org/kubelet:v1.34.1", "max-podz"), /^warns/],
  ];
  for (const [patch, expected] of cases) match(verdictOf(patch), expected, patch);
});

Deno.test("each control plane component has the flags of its own version", () => {
  const apiServer = (version: string, flag: string) =>
    verdictOf(document(
      "KubeAPIServerConfig",
      `image: "registry.k8s.io/kube-apiserver:v${version}", extraArgs: {${flag}: "1"}`,
    ));
  match(apiServer("1.35.0", "tls-curve-preferences"), /^holds: kube-apiserver 1.35/);
  strictEqual(apiServer("1.36.0", "tls-curve-preferences"), "");
  // `--help` hides it.
  strictEqual(apiServer("1.34.1", "apiserver-count"), "");
  const scheduler = "image: registry.k8s.io/kube-scheduler:v1.34.1, extraArgs: {max-pods: '1'}";
  match(verdictOf(`cluster: {scheduler: {${scheduler}}}`), /^holds: kube-scheduler/);
  strictEqual(verdictOf(document("KubeSchedulerConfig", `enabled: false, ${scheduler}`)), "");
});

Deno.test("a flag is a risk only for the change that makes it unknown", () => {
  const bad = kubelet(`${STOCK}:v1.34.1`, "max-podz");
  match(risksOf([], [bad]), /^doubtful: kubelet 1.34 has no flag --max-podz/);
  strictEqual(risksOf([bad], [bad, "machine: {nodeLabels: {a: b}}"]), "");
  strictEqual(risksOf([bad], []), "");
  const custom = kubelet("example.org/kubelet:v1.34.1", "max-podz");
  match(risksOf([custom], [bad]), /^doubtful: kubelet 1.34 has no flag --max-podz/);
});

Deno.test("etcd has the flags of its pinned image, or of the one that Talos ships", () => {
  const etcd = (flag: string, image = "") =>
    `cluster: {etcd: {image: "${image}", extraArgs: {${flag}: "1"}}}`;
  const old = "experimental-compaction-batch-limit";
  const cases: [patch: string, talos: string, RegExp][] = [
    [etcd("election-timout"), "v1.15.0", /^holds: etcd 3.7 .*mean --election-timeout\?/],
    [document("EtcdMemberConfig", "extraArgs: {oops: x}"), "v1.15.0", /^holds: etcd 3.7 /],
    [etcd("election-timeout"), "v1.15.0", /^$/],
    [etcd(old), "v1.14.0", /^holds/],
    [etcd(old), "v1.13.9", /^$/],
    [etcd(old, "registry.k8s.io/etcd:3.6.5-0"), "v1.15.0", /^$/],
    [etcd("oops", "registry.k8s.io/etcd:v3.6.5"), "v1.15.0", /^holds: etcd 3.6 /],
    [etcd("oops", "example.org/etcd:v3.6.5"), "v1.15.0", /^warns/],
    [etcd("oops"), "v1.99.0", /^warns: the stock etcd 3.7 /],
    [`${etcd("oops")}\nmachine: {type: worker}`, "v1.15.0", /^$/],
  ];
  for (const [patch, talos, expected] of cases) match(verdictOf(patch, talos), expected, patch);
});
