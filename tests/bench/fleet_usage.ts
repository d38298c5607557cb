// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the share of usage sampling in the idle CPU of a fleet.
 *
 * Background sampling is always on, and costs less than the idle CPU varies. Open cluster pages
 * make the same calls at a higher rate, so their added CPU gives the cost of one call.
 *
 * @module
 */

import { ViewService } from "../../proto/gen/batuta/view_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { askLabs, idleCpu, secondsSince, show, type Site } from "./fleet_site.ts";

/** Enough cluster pages to use up the calls that all pages share. */
const PAGES = 4;

const SAMPLE_CALLS = ["SystemStat", "Memory", "Containers", "NetworkDeviceStats", "DiskStats"];

/** Returns the result of a measurement, and the sampler's calls per second during it. */
async function withCallRate(site: Site, measure: () => Promise<number>): Promise<[number, number]> {
  const count = async (): Promise<number> =>
    (await askLabs(site, { calls: SAMPLE_CALLS }) as number[]).reduce((sum, calls) => sum + calls);
  const [before, startMs] = [await count(), performance.now()];
  return [await measure(), (await count() - before) / secondsSince(startMs)];
}

/** Follows the usage of clusters as their pages do. Ends only with an error, or with the signal. */
async function openPages(
  { server }: Site,
  clusters: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal }),
    authority: `127.0.0.1:${server.apiPort}`,
  });
  const view = createClient(ViewService, channel);
  try {
    for await (const { session } of view.follow({}, { signal })) {
      for (const [key, value] of session.length > 0 ? clusters.entries() : []) {
        await view.subscribe({
          session,
          key,
          what: { case: "usage", value: { of: { case: "cluster", value } } },
        });
      }
    }
  } finally {
    channel.close();
  }
  throw new Error("The server has ended the stream of the cluster pages");
}

/** @param idle Measures the idle CPU without open pages, in percent of a core. */
export async function measureSampling(
  site: Site,
  name: string,
  clusters: readonly string[],
  idle: () => Promise<number>,
): Promise<void> {
  const [idlePercent, idleRate] = await withCallRate(site, idle);
  show(`${name}: background usage calls`, idleRate, "/s");
  const stop = new AbortController();
  const [percent, rate] = await withCallRate(
    site,
    () => Promise.race([idleCpu(site), openPages(site, clusters.slice(-PAGES), stop.signal)]),
  ).finally(() => stop.abort());
  show(`${name}: usage calls with open cluster pages`, rate, "/s");
  show(`${name}: idle CPU with open cluster pages`, percent, "% of a core");
  const ofBackground = (percent - idlePercent) / (rate - idleRate) * idleRate;
  show(`${name}: share of background sampling in idle CPU`, 100 * ofBackground / idlePercent, "%");
}
