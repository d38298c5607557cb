// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures queries over a busy week of 1,000 machines in 10 clusters, through the API: 50 events
 * and 5 changes by clients for each machine. That is a Talos upgrade and about 20 patches.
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
import { median, report, sized } from "./figures.ts";

const [MACHINES, EVENTS_EACH, ROUNDS] = [sized(1_000, 50), 50, sized(3, 1)];
const WEEK_MS = 7 * 86_400_000;
const sinceMs = Date.now() - WEEK_MS;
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
    const [cluster, text] = [`cluster-${at % 10}`, `worker-${at} got a new configuration`];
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
  report(`query over a week of ${MACHINES} machines: ${name}`, median(times), "ms");
  const { user, system } = process.cpuUsage(before);
  report(`CPU of client and server: ${name}`, (user + system) / 1000 / ROUNDS, "ms");
}
const pages = server.state.snapshot(ChangePage).filter(({ metadata }) =>
  metadata.id.startsWith("events/")
);
const bytes = pages.reduce((sum, { messageSize }) => sum + messageSize, 0);
report(`memory of ${MACHINES * EVENTS_EACH} stored events`, bytes / 2 ** 20, "MiB");
