// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures queries over a busy week of 1,000 machines, through the API: 50 events and 5 changes by
 * clients for each machine. That is a Talos upgrade and about 20 patches. Then measures what the
 * recorder costs an idle server.
 *
 * @module
 */

import process from "node:process";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { createClient } from "../../lib/rpc/client.ts";
import {
  type EventQuerySchema,
  HistoryService,
  PastChangeSchema,
} from "../../proto/gen/batuta/history_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ChangePage } from "../../resources/system/server.ts";
import { startAuthTestServer } from "../../server/api/testing_auth_server.ts";
import { sampleEvent } from "../../server/changes/events/testing.ts";
import { ChangeHistory } from "../../server/changes/history/change_history.ts";
import { EventPages } from "../../server/changes/history/event_pages.ts";
import { createHistoryService } from "../../server/services/history/service.ts";
import { createScan } from "../../controllers/fleet/alerts/scan.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { Link } from "../../resources/link/link.ts";
import { EventRecorder } from "../../server/changes/events/recorder.ts";
import { MINUTE, TestSite } from "../../server/services/notifications/testing.ts";
import { readOpenProblems } from "../../server/view/explain/open_problems.ts";
import { shareFleet } from "../../server/view/fleet/table.ts";
import { median, report, sized } from "./figures.ts";

const [MACHINES, EVENTS_EACH, ROUNDS] = [sized(1_000, 50), 50, sized(3, 1)];
const WEEK_MS = 7 * 86_400_000;
const sinceMs = Date.now() - WEEK_MS;

function cpuMsSince(before: ReturnType<typeof process.cpuUsage>): number {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

async function measureQueries(clusters: number): Promise<void> {
  const clock = { ms: sinceMs, nowMs: () => clock.ms };
  const made = Promise.withResolvers<{ book: ChangeHistory; events: EventPages }>();
  await using server = startAuthTestServer({
    extend: (policy, parts) => {
      const book = new ChangeHistory(parts.state, clock, 4 * WEEK_MS);
      const events = new EventPages(parts.state, clock, 4 * WEEK_MS);
      made.resolve({ book, events });
      const rest = {
        logs: { readEvents: () => [] },
        secretsOf: () => [],
        decompress: () => undefined,
      };
      return { policy, services: [createHistoryService({ ...parts, ...rest, book, events })] };
    },
  });
  const { book, events } = await made.promise;
  const machines = Array.from({ length: MACHINES }, () => crypto.randomUUID());
  for (let round = 0; round < EVENTS_EACH; round++) {
    for (const [at, machine] of machines.entries()) {
      clock.ms += WEEK_MS / MACHINES / EVENTS_EACH;
      const [cluster, text] = [`cluster-${at % clusters}`, `worker-${at} got a new configuration`];
      const operatorText = `${text} (sysctls, net.core.setting_${round})`;
      events.add(sampleEvent(text, clock.ms, { cluster, machine, operatorText, kind: "rollout" }));
      if (round % 10 !== 0) continue;
      const change = { actor: "ci", verb: "updated", type: ConfigPatch.type, id: machine, cluster };
      book.add(create(PastChangeSchema, { ...change, after: { protoSpec: new Uint8Array(300) } }));
    }
    await Promise.all([events.save(), book.save()]);
  }

  const history = createClient(
    HistoryService,
    (await server.as("admin@example.org", "Admin")).channel,
  );
  const QUERIES: Readonly<Record<string, MessageInitShape<typeof EventQuerySchema>>> = {
    "the newest 1,000 events": {},
    "all events of one machine": { machine: machines[0] ?? "" },
    "all failures, which reads every event": { failuresOnly: true },
  };
  for (const [name, query] of Object.entries(QUERIES)) {
    const times: number[] = [];
    const before = process.cpuUsage();
    for (let round = 0; round < ROUNDS; round++) {
      const startMs = performance.now();
      await history.listEvents({ ...query, sinceMs, limit: 1_000 });
      times.push(performance.now() - startMs);
    }
    report(
      `query over a week of ${MACHINES} machines in ${clusters} clusters: ${name}`,
      median(times),
      "ms",
    );
    report(
      `CPU of client and server, ${clusters} clusters: ${name}`,
      cpuMsSince(before) / ROUNDS,
      "ms",
    );
  }
  const pages = server.state.snapshot(ChangePage).filter(({ metadata }) =>
    metadata.id.startsWith("events/")
  );
  const bytes = pages.reduce((sum, { messageSize }) => sum + messageSize, 0);
  report(
    `memory of ${MACHINES * EVENTS_EACH} events in ${clusters} clusters`,
    bytes / 2 ** 20,
    "MiB",
  );
}

async function measureIdle(machines: number): Promise<void> {
  await using site = new TestSite();
  const [{ state, clock }, stop] = [site, new AbortController()];
  await site.cluster("a");
  const ids = Array.from({ length: machines }, () => crypto.randomUUID());
  await Promise.all(ids.flatMap((id) => [site.machine(id), site.put(Link, id, {})]));
  await clock.pass(20 * MINUTE);
  const fleet = shareFleet({ state, clock, signal: stop.signal });
  const problems = () => readOpenProblems({ state, fleet, clock });
  const scan = createScan({ state, clock, fleet: () => fleet({}), problems, expiries: () => [] });
  let scanned = Promise.withResolvers<void>();
  const pages = new EventPages(state, clock, WEEK_MS);
  await using _recorder = new EventRecorder({
    ...{ state, clock, fleet, pages, log: silentLogger, secretsOf: () => [] },
    isResynced: () => true,
    scan: (joinedMs) => scan(joinedMs).finally(() => scanned.resolve()),
  });
  /** The CPU time and the virtual time until a scan has ended. */
  const untilScan = async (): Promise<[number, number]> => {
    const [before, startMs] = [process.cpuUsage(), clock.nowMs()];
    let isDone = false;
    void (scanned = Promise.withResolvers()).promise.then(() => isDone = true);
    while (!isDone) await clock.pass(10_000);
    return [cpuMsSince(before), clock.nowMs() - startMs];
  };
  report(`CPU of the first scan of ${machines} machines`, (await untilScan())[0], "ms");
  const rates: number[] = [];
  for (let round = 0; round < 5; round++) {
    const [cpuMs, elapsedMs] = await untilScan();
    rates.push(cpuMs * 60 * MINUTE / elapsedMs);
  }
  report(`CPU of the recorder in an idle hour with ${machines} machines`, median(rates), "ms");
  stop.abort();
}

// In small clusters, each page spans the whole week.
for (const clusters of [10, Math.floor(MACHINES / 3)]) await measureQueries(clusters);
await measureIdle(sized(10_000, 100));
