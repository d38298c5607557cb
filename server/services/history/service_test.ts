// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { refOf } from "../../../lib/cosi/resource.ts";
import { poll } from "../../../lib/cosi/testing_until.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { HistoryService, PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { grant, startAuthTestServer, type TestClient } from "../../api/testing_auth_server.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { ChangeHistory } from "../../changes/history/change_history.ts";
import { EventPages } from "../../changes/history/event_pages.ts";
import { KEPT_TYPES, withRecording } from "../../changes/history/recording.ts";
import { createHistoryService } from "./service.ts";

Deno.test("createHistoryService() shows each caller only changes to resources it may read", async () => {
  await using server = startAuthTestServer({
    extend: (policy, { authorizer, state }) => {
      const book = new ChangeHistory(state, systemClock, Infinity);
      const logs = { readEvents: () => [] };
      return {
        policy: withRecording(policy, { authorizer, state, book }),
        services: [
          createHistoryService({
            authorizer,
            state,
            book,
            events: new EventPages(state, systemClock, Infinity),
            logs,
            secretsOf: () => [],
            decompress: () => undefined,
          }),
        ],
      };
    },
  });
  const [admin, reader, tenant] = [
    await server.as("admin@example.org", "Admin"),
    await server.as("reader@example.org", "Reader"),
    await server.as("tenant@example.org", "None"),
  ];
  await grant(server.state, ["tenant@example.org", "Operator", "a"]);
  const patch = (id: string, value: string) =>
    putResource(admin.state, ConfigPatch, {
      id,
      labels: { [LABEL_CLUSTER]: id },
      spec: { data: `machine: {env: {A: ${value}}}` },
    });
  for (const id of ["a", "b"]) {
    await putResource(server.state, Cluster, { id, spec: { talosVersion: "1.13.0" } });
    await patch(id, "first");
  }
  await patch("a", "second");
  await rejects(patch("a", "{"));
  await admin.state.teardownAndDestroy(refOf(ConfigPatch, "a"));
  await putResource(admin.state, MachineClass, { id: "big", spec: { matchLabels: ["big"] } });
  await putResource(admin.state, JoinToken, { id: "ab12".repeat(12), spec: { name: "token" } });

  const history = ({ channel }: TestClient) => createClient(HistoryService, channel);
  const seen = async (who: TestClient, search = "") =>
    (await history(who).listChanges({ search })).changes.map(({ verb, id }) => `${verb} ${id}`);
  deepStrictEqual(await seen(admin), [
    "created big",
    "deleted a",
    "updated a",
    "created b",
    "created a",
  ]);
  deepStrictEqual(await seen(tenant, " ADMIN@ "), ["deleted a", "updated a", "created a"]);
  deepStrictEqual([await seen(reader), await seen(reader, "admin@")], [["created big"], []]);

  const [, , updated, foreign] = (await history(admin).listChanges({})).changes;
  const { before, after } = await history(tenant).readChange({ number: updated?.number ?? 0n });
  match(`${before?.yamlSpec}${after?.yamlSpec}`, /first.*second/s);
  for (const who of [tenant, reader]) {
    await rejects(history(who).readChange({ number: foreign?.number ?? 0n }), { code: "notFound" });
  }
  await rejects(history(tenant).machineEvents({ machine: crypto.randomUUID() }));

  // Another user reuses the name of a deleted cluster.
  await server.state.destroy(refOf(ConfigPatch, "b"));
  await server.state.destroy(refOf(Cluster, "b"));
  await grant(server.state, ["tenant@example.org", "Operator", "b"]);
  deepStrictEqual(await seen(tenant), []);
  await poll(() => ok(systemClock.nowMs() > (foreign?.timeMs ?? 0) + 1));
  await putResource(server.state, Cluster, { id: "b", spec: { talosVersion: "1.13.0" } });
  await patch("b", "third");
  deepStrictEqual(await seen(tenant), ["created b"]);
  const old = { number: foreign?.number ?? 0n };
  await rejects(history(tenant).readChange(old), { code: "notFound" });
  match((await history(admin).readChange(old)).after?.yamlSpec ?? "", /first/);
});

Deno.test("KEPT_TYPES has no type with a field for a credential", () => {
  const fields = [...KEPT_TYPES.values()].flatMap(({ schema }) => schema.fields);
  // These hold the names of write-only secrets.
  deepStrictEqual(fields.filter(({ name }) => /token|password|secret/.test(name)).map(String), [
    "field batuta.NotificationTargetConfig.url_secret",
    "field batuta.NotificationTargetConfig.token_secret",
    "field batuta.GitSourceConfig.password_secret",
    "field batuta.GitSourceConfig.ssh_key_secret",
    "field batuta.GitSourceConfig.webhook_secret",
    "field batuta.GitSourceConfig.age_key_secret",
  ]);
});

Deno.test("ChangeHistory survives a restart, within its size and retention limits", async () => {
  await using server = startAuthTestServer();
  let nowMs = 1_000;
  const open = () => new ChangeHistory(server.state, { nowMs: () => nowMs }, 60_000);
  const book = open();
  for (let index = 0; index <= 30; index++) {
    const protoSpec = new Uint8Array(index === 30 ? 1 << 20 : 400 << 10);
    book.add(create(PastChangeSchema, { id: String(index), after: { protoSpec } }));
    await book.save();
  }
  const kept = open().list();
  deepStrictEqual([kept[0]?.id, kept[0]?.after, kept.at(-1)?.id], ["30", undefined, "9"]);
  nowMs += 60_000;
  await book.save();
  strictEqual(open().list().length, 0);
});

for (const isSavedEachTime of [true, false]) {
  const when = isSavedEachTime ? "over time" : "in one burst";
  Deno.test(`ChangeHistory lets no tenant evict another's changes ${when}`, async () => {
    await using server = startAuthTestServer();
    const open = () => new ChangeHistory(server.state, { nowMs: () => 1_000 }, 60_000);
    const book = open();
    book.add(create(PastChangeSchema, { id: "patch", cluster: "b", actor: "bob" }));
    book.add(create(PastChangeSchema, { id: "policy", actor: "admin" }));
    const after = { protoSpec: new Uint8Array(400 << 10) };
    for (let index = 0; index < 60; index++) {
      // A resource that moves between two clusters is recorded without a cluster.
      const cluster = index % 2 === 0 ? "a" : "";
      book.add(create(PastChangeSchema, { id: String(index), cluster, actor: "ann", after }));
      if (isSavedEachTime) await book.save();
    }
    await book.save();
    const ids = open().list().map(({ id }) => id);
    deepStrictEqual([ids.slice(0, 3), ids.slice(-2)], [["59", "58", "57"], ["policy", "patch"]]);
    ok(!ids.includes("0") && !ids.includes("1"));
  });
}
