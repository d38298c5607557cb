// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the metrics of each cluster's etcd.
 *
 * A scrape never waits for a machine. It reports the last sample, and starts a new one in the
 * background if that is old. Without scrapes, no calls are made.
 *
 * @module
 */

import type { Registry } from "prom-client";
import type { Clock } from "../../lib/base/clock.ts";
import { targetOf } from "../../controllers/shared/talos_target.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import type { EtcdRosterMember } from "../../proto/gen/batuta/membership_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../resources/cluster/control_plane.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { EtcdMemberStatus } from "../../talos/etcd_member.ts";
import { oncePerScrape, scrapedGauge } from "./scraped_gauge.ts";

interface SamplerOptions {
  readonly state: StateView;
  readonly talos: Pick<TalosApi, "etcdStatus">;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface Etcd {
  readonly cluster: string;
  readonly members: readonly EtcdRosterMember[];
}

interface Sample {
  readonly atMs: number;
  readonly members: number;
  readonly answers: readonly EtcdMemberStatus[];
}

const SAMPLE_EVERY_MS = 60_000;
/** The number of clusters that are sampled at the same time. */
const AT_ONCE = 16;

async function takeSample({ cluster, members }: Etcd, options: SamplerOptions): Promise<Sample> {
  const { state, talos, clock, signal } = options;
  const answers = await Promise.all(members.map(async ({ machine: id }) => {
    const machine = peekResource(state, Machine, id);
    if (machine?.spec.connected !== true) return [];
    const target = targetOf(machine, {
      clusterMachine: peekResource(state, ClusterMachine, id),
      link: peekResource(state, Link, id),
      talosConfig: peekResource(state, TalosConfig, cluster),
    });
    // A member that does not answer counts as unhealthy.
    return await talos.etcdStatus(target, { signal }).catch(() => []);
  }));
  return { atMs: clock.nowMs(), members: members.length, answers: answers.flat() };
}

/** Creates the function that lists every etcd with its last sample, and renews old samples. */
function createSampler(options: SamplerOptions): () => (Etcd & { sample: Sample | undefined })[] {
  const { state, clock, signal } = options;
  const samples = new Map<string, Sample>();
  let isSampling = false;
  const renew = async (due: Etcd[]): Promise<void> => {
    for (let etcd = due.pop(); etcd !== undefined && !signal.aborted; etcd = due.pop()) {
      samples.set(etcd.cluster, await takeSample(etcd, options));
    }
  };
  return () => {
    const all = listResources(state, EtcdRoster).map(({ metadata, spec: { members } }) => {
      const cluster = metadata.labels[LABEL_CLUSTER] ?? "";
      const sample = samples.get(cluster);
      // A sample of fewer members would make a new member look unhealthy.
      return { cluster, members, sample: sample?.members === members.length ? sample : undefined };
    });
    samples.clear();
    for (const { cluster, sample } of all) if (sample !== undefined) samples.set(cluster, sample);
    if (isSampling) return all;
    const due = all.filter(({ sample }) =>
      sample === undefined || Math.abs(clock.nowMs() - sample.atMs) >= SAMPLE_EVERY_MS
    );
    isSampling = true;
    void Promise.allSettled(Array.from({ length: AT_ONCE }, () => renew(due)))
      .then(() => isSampling = false);
    return all;
  };
}

/** Registers the gauges. */
export function etcdMetrics(registry: Registry, options: SamplerOptions): void {
  const list = oncePerScrape(createSampler(options));
  const labelNames = ["cluster"];
  scrapedGauge(registry, {
    name: "batuta_cluster_etcd_members",
    help: "Members of a cluster's etcd, including learners",
    labelNames,
  }, (add) => list().forEach(({ cluster, members }) => add(members.length, cluster)));
  scrapedGauge(registry, {
    name: "batuta_cluster_etcd_members_healthy",
    help: "etcd members that answer, have a leader and have no alarm; sampled once a minute",
    labelNames,
  }, (add) => {
    for (const { cluster, sample } of list()) {
      const healthy = sample?.answers.filter(({ memberId, leader, errors, alarms }) =>
        leader !== 0n &&
        (alarms?.every((alarm) => alarm.memberId !== memberId) ?? errors.length === 0)
      );
      if (healthy !== undefined) add(healthy.length, cluster);
    }
  });
  scrapedGauge(registry, {
    name: "batuta_cluster_etcd_database_size_bytes",
    help: "Size of the largest database file of a cluster's etcd members; sampled once a minute",
    labelNames,
  }, (add) => {
    for (const { cluster, sample } of list()) {
      const sizes = sample?.answers.flatMap(({ databaseBytes }) => databaseBytes ?? []) ?? [];
      if (sizes.length > 0) add(Math.max(...sizes), cluster);
    }
  });
}
