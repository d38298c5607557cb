// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests reading the audit log through the API.

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { AuditLogEventType } from "../../proto/gen/omni/management_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { DefaultJoinToken, JoinToken } from "../../resources/link/join_token.ts";
import { tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import { ctl, startServerProcess } from "../support/server_process.ts";
import { type Connection, startSecured } from "../support/secured_server.ts";

const decoder = new TextDecoder();

function read(
  { management }: Connection,
  request: Parameters<Connection["management"]["readAuditLog"]>[0] = {},
): Promise<string[]> {
  return Array.fromAsync(
    management.readAuditLog(request),
    ({ auditLog }) => decoder.decode(auditLog),
  );
}

Deno.test("an Auditor reads what an Operator did, without the secret", async () => {
  await using server = await startSecured();
  const operator = await server.as("operator@example.org", "Operator");
  const auditor = await server.as("auditor@example.org", "Auditor");
  const { id } = await operator.management.createJoinToken({ name: "rack" });
  await putResource(operator.state, DefaultJoinToken, { id: "default", spec: { tokenId: id } });
  await putResource(operator.state, JoinToken, { id, spec: { name: "rack", revoked: true } });
  await rejects(auditor.state.get({ ...JoinToken, id }), { code: "permissionDenied" });
  await rejects(read(operator), { code: "permissionDenied" });
  const events = (await read(auditor, { actor: "Operator@Example.org" })).map((line) =>
    JSON.parse(line)
  );
  deepStrictEqual(events.map((event) => [event.event_type, event.resource_id]), [
    ["create", tokenFingerprint(id)],
    ["update", "default"],
    ["update", tokenFingerprint(id)],
    ["refusal", undefined],
  ]);
  deepStrictEqual(await read(auditor, { search: id }), []);
  strictEqual((await read(auditor, { eventType: AuditLogEventType.AUDIT_LOG_ACCESS })).length, 3);
  const day = new Date(events[0].event_ts).toLocaleDateString("sv");
  strictEqual(
    (await read(auditor, { startTime: day, endTime: day, eventType: AuditLogEventType.CREATE }))
      .length,
    1,
  );
  deepStrictEqual(await read(auditor, { endTime: "2020-02-29" }), []);
  await rejects(read(auditor, { startTime: "2021-02-29" }), /start must be a day/);
});

Deno.test("a follow stream sends its start ID and each event, and ends when its key is revoked", async () => {
  await using server = await startSecured();
  const admin = await server.as("admin@example.org", "Admin");
  const follow = (from: object) =>
    admin.management.readAuditLog({ follow: true, ...from })[Symbol.asyncIterator]();
  const fromNow = follow({});
  const { id, auditLog } = (await fromNow.next()).value;
  strictEqual(auditLog.length, 0);
  await admin.management.createJoinToken({ name: "rack" });
  const event = (await fromNow.next()).value;
  strictEqual(event.id, id + 1n);
  match(decoder.decode(event.auditLog), /^\{"event_type":"create".*\}\n$/);
  const resumed = follow({ fromId: event.id, startTsMs: 1n });
  strictEqual((await resumed.next()).value.id, id);
  deepStrictEqual((await resumed.next()).value, event);
  strictEqual((await follow({ startTsMs: 1n }).next()).value.id, 0n);
  await rejects(follow({ fromId: 1_000n }).next(), { code: "outOfRange" });
  await rejects(follow({ actor: "x" }).next(), /actor cannot be given with follow/);
  for (const { metadata } of server.state.snapshot(PublicKey)) {
    await server.state.destroy(metadata, metadata);
  }
  await rejects(Array.fromAsync({ [Symbol.asyncIterator]: () => fromNow }), {
    code: "unauthenticated",
  });
});

Deno.test("a change that was acknowledged is in the log of a server that was killed", async () => {
  await using server = await startServerProcess();
  const id = "a-secret-of-more-than-32-characters";
  await putResource(server.state, JoinToken, { id, spec: { name: "rack" } });
  await server.end("SIGKILL");
  await server.start();
  const [, table] = await ctl(server, "audit", "--since", "1h", "--type", "jointokens");
  match(table, new RegExp(`anonymous +127.0.0.1 +create +- +JoinTokens ${tokenFingerprint(id)}`));
  doesNotMatch(table, /audit_log_access/);
});
