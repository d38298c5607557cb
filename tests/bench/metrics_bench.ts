// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures a scrape of `/metrics` over HTTP with 10,000 machines, at rest and while machines reboot.
 * The server has the statuses of the machines, but no connections to them.
 *
 * @module
 */

import { timestampNow } from "@bufbuild/protobuf/wkt";
import type { Histogram } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { EtcdRoster } from "../../resources/cluster/control_plane.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Controller } from "../../resources/system/meta.ts";
import { contractOf } from "../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../talos/config/secrets/bundle.ts";
import { startUi } from "../ui/harness.ts";
import { fillFleet } from "../ui/large_fleet.ts";
import { median, report, sized } from "./figures.ts";

const MACHINES = sized(10_000, 200);
const SCRAPES = sized(15, 2);
const CHANGES_PER_SECOND = 100;

await using ui = await startUi({
  config: { state: { kind: "memory", key: undefined, path: undefined } },
});
const fleet = await fillFleet(ui.server, MACHINES);
const bundle = await generateBundle({
  contract: contractOf(1, 13),
  serviceAccountKeyType: "ecdsa-p256",
  nowMs: Date.now(),
});
const data = new TextEncoder().encode(bundleToJson(bundle));
const { state, registry } = ui.server;
const backup = { lastBackupTime: timestampNow(), lastBackupAttempt: timestampNow() };
for (const id of fleet.clusters) {
  await putResource(state, ClusterSecret, { id, spec: { data } });
  await putResource(state, EtcdBackupStatus, { id, spec: backup });
  await putResource(state, EtcdRoster, { id, spec: {}, labels: { [LABEL_CLUSTER]: id } });
}
// On a server with such a fleet, every controller has run and has series in both histograms.
const histogram = (name: string) =>
  registry.getSingleMetric(`batuta_controller_${name}`) as Histogram;
for (const { metadata: { id: controller } } of listResources(state, Controller)) {
  histogram("queue_depth").observe({ controller }, 1);
  for (const outcome of ["first", "second"]) {
    histogram("reconcile_duration_seconds").observe({ controller, outcome }, 0.001);
  }
}

async function scrape(): Promise<{ readonly ms: number; readonly text: string }> {
  const startMs = performance.now();
  const text = await (await fetch(`${ui.url}/metrics`)).text();
  return { ms: performance.now() - startMs, text };
}

async function medianMs(pauseMs: number): Promise<number> {
  const times: number[] = [];
  while (times.length < SCRAPES) {
    await systemClock.sleep(pauseMs);
    times.push((await scrape()).ms);
  }
  return median(times);
}

const first = await scrape();
const counted = first.text.match(/(?<=^batuta_machines\{.*\} )\d+/gm)?.map(Number) ?? [];
if (counted.reduce((sum, count) => sum + count, 0) !== MACHINES) {
  throw new Error(`batuta_machines counts ${counted.join(" + ")} machines instead of ${MACHINES}`);
}
const size = `${MACHINES} machines in ${fleet.clusters.length} clusters`;
report(`first scrape after a start, ${size}`, first.ms, "ms");
report(`series in a scrape, ${size}`, first.text.match(/^\w/gm)?.length ?? 0, "series");
// The first scrapes also pay for the JIT compiler, and for the garbage of the fleet's creation.
await medianMs(100);
const before = process.cpuUsage();
report(`median scrape, ${size}`, await medianMs(100), "ms");
const { user, system } = process.cpuUsage(before);
report(`CPU of server and client for a scrape, ${size}`, (user + system) / 1000 / SCRAPES, "ms");
const stop = new AbortController();
const churning = fleet.churn(CHANGES_PER_SECOND, stop.signal);
report(`median scrape during ${CHANGES_PER_SECOND} changes/s, ${size}`, await medianMs(700), "ms");
stop.abort();
await churning;
