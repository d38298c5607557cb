// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import {
  type EventQuerySchema,
  HistoryService,
  PastChangeSchema,
} from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { grant, startAuthTestServer, type TestClient } from "../../api/testing_auth_server.ts";
import { aboutPatches } from "../../changes/events/draft.ts";
import { sampleEvent } from "../../changes/events/testing.ts";
import { ChangeHistory } from "../../changes/history/change_history.ts";
import { EventPages } from "../../changes/history/event_pages.ts";
import { createHistoryService } from "./service.ts";
import { Link } from "../../../resources/link/link.ts";
import { withHardwareUuid } from "../../../resources/link/identity.ts";

type Query = MessageInitShape<typeof EventQuerySchema>;

async function start(cleanup: AsyncDisposableStack) {
  const made = Promise.withResolvers<{ book: ChangeHistory; events: EventPages }>();
  const server = cleanup.use(startAuthTestServer({
    extend: (policy, parts) => {
      const book = new ChangeHistory(parts.state, systemClock, Infinity);
      const events = new EventPages(parts.state, systemClock, 3_600_000);
      made.resolve({ book, events });
      const rest = {
        logs: { readEvents: () => [] },
        secretsOf: () => [],
        decompress: () => undefined,
      };
      return { policy, services: [createHistoryService({ ...parts, ...rest, book, events })] };
    },
  }));
  for (const id of ["a", "b"]) await putResource(server.state, Cluster, { id, spec: {} });
  return { server, ...await made.promise };
}

function list({ channel }: TestClient, query: Query = {}) {
  return createClient(HistoryService, channel).listEvents(query);
}

Deno.test("ListEvents shows each role only its events, and a Reader no patch, evidence or user", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, book, events } = await start(cleanup);
  const [nowMs, actor] = [Date.now() + 1_000, "ann@example.org"];
  events.add(sampleEvent("of an earlier cluster a", nowMs - 60_000));
  events.add(sampleEvent("expired", nowMs - 7_200_000));
  const texts = aboutPatches(["db"], (patches) => `undid ${patches}`);
  events.add(sampleEvent("", nowMs, { ...texts, evidence: ["log"] }));
  events.add(sampleEvent("for Operators", nowMs + 1, { role: "Operator" }));
  events.add(sampleEvent("of b", nowMs + 2, { cluster: "b" }));
  events.add(sampleEvent("for Admins", nowMs + 3, { cluster: "", role: "Admin" }));
  await events.save();
  book.add(
    create(PastChangeSchema, { actor, verb: "updated", type: Cluster.type, id: "b", cluster: "b" }),
  );
  book.add(
    create(PastChangeSchema, {
      actor,
      verb: "deleted",
      type: ConfigPatch.type,
      id: "db",
      cluster: "a",
    }),
  );
  const seen = async (who: TestClient) =>
    (await list(who)).events.flatMap(({ text, evidence, actor }) => [text, ...evidence, actor])
      .filter(Boolean).sort();

  deepStrictEqual(await seen(await server.as("nobody@example.org", "None")), []);
  deepStrictEqual(await seen(await server.as("reader@example.org", "Reader")), [
    'A user updated cluster "b"',
    "of an earlier cluster a",
    "of b",
    "undid a config patch",
  ]);
  const tenant = await server.as("tenant@example.org", "None");
  await grant(server.state, ["tenant@example.org", "Operator", "a"]);
  deepStrictEqual(await seen(tenant), [
    actor,
    `${actor} deleted config patch "db"`,
    "for Operators",
    "log",
    'undid config patch "db"',
  ]);
  const ofServer = async (role: "Operator" | "Admin") =>
    (await seen(await server.as(`${role.toLowerCase()}@example.org`, role))).includes("for Admins");
  deepStrictEqual([await ofServer("Operator"), await ofServer("Admin")], [false, true]);
});

Deno.test("ListEvents filters, and its pages have each event once, also at equal times", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, events } = await start(cleanup);
  const admin = await server.as("admin@example.org", "Admin");
  const [startMs, machine] = [Date.now(), crypto.randomUUID()];
  for (let at = 0; at < 1_200; at++) {
    // The end of an outage is recorded later than it happened.
    const timeMs = startMs + Math.floor((at % 9 === 0 ? at / 2 : at) / 7);
    const more = at === 500 ? { machine, kind: "outage", isFailure: true } as const : {};
    events.add(sampleEvent(String(at), timeMs, { cluster: at % 2 ? "b" : "a", ...more }));
    if (at === 1_100) await events.save();
  }
  const all = async (query: Query): Promise<number[]> => {
    const { events, nextPageToken: pageToken } = await list(admin, { ...query, limit: 170 });
    const rest = pageToken === "" ? [] : await all({ ...query, pageToken });
    return [...events.map(({ text }) => Number(text)), ...rest].sort((a, b) => a - b);
  };
  deepStrictEqual(await all({}), Array.from({ length: 1_200 }, (_, at) => at));
  const range = { sinceMs: startMs + 100, untilMs: startMs + 100 };
  deepStrictEqual(await all({ cluster: "b", ...range }), [701, 703, 705]);
  for (
    const query of [{ machine: machine.toUpperCase() }, { kinds: ["Outage "] }, {
      failuresOnly: true,
    }]
  ) {
    deepStrictEqual(await all(query), [500]);
  }
  for (const query of [{ machine: "worker" }, { kinds: ["outages"] }, { pageToken: "x" }]) {
    await rejects(list(admin, query), { code: "invalidArgument" });
  }
});

Deno.test("ListEvents finds a member by the UUID of its new hardware", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, events } = await start(cleanup);
  const [id, uuid] = [crypto.randomUUID(), crypto.randomUUID()];
  await putResource(server.state, Link, {
    id,
    labels: withHardwareUuid({ id, labels: {} }, uuid),
    spec: {},
  });
  events.add(sampleEvent("drained", Date.now(), { machine: id }));
  await events.save();
  const reply = await list(await server.as("admin@example.org", "Admin"), { machine: uuid });
  deepStrictEqual(reply.events.map(({ text }) => text), ["drained"]);
});
