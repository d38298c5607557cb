// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests notifications on a server with accounts, against a real Alertmanager and SMTP server.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { putResource, removeResource } from "../../lib/cosi/typed.ts";
import { NotificationService } from "../../proto/gen/batuta/notification_pb.ts";
import { EtcdBackupStatusSpec_Status as Backup } from "../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { NotificationTarget } from "../../resources/notifications/notifications.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import type { Settings } from "../../server/services/notifications/testing.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import {
  HAS_ALERTMANAGER,
  HAS_SMTP_SERVER,
  SMTP_PASSWORD,
  startAlertmanager,
  startSmtpServer,
} from "./notification_receivers.ts";
import { startSecured } from "../support/secured_server.ts";

const ERROR = "<b>no</b> bücket\r\nBcc: x@example.org\r\n.\r\n";
const REMEDY = "Fix the cause that the error names, and take a backup.";
const SHOWN = "<b>no</b> bücket Bcc: x@example.org .";
const EMAIL = { type: "email", from: "batuta@example.org", to: ["ops@example.org"] };

async function start() {
  const server = await startSecured();
  const admin = await server.as("admin@example.com", "Admin");
  const client = createClient(NotificationService, admin.channel);
  const add = (settings: Settings, url: string, secret = "", name = "ops") =>
    client.add({
      name,
      settings: { severity: "warning", delaySeconds: 0, events: ["BackupFailed"], ...settings },
      credentials: { url, secret },
      replace: true,
    });
  const failBackup = async (): Promise<void> => {
    // The controller cannot replace a status that it does not own.
    await putResource(server.state, EtcdBackupStatus, {
      id: "one",
      spec: { status: Backup.Error, error: ERROR },
    });
    await putResource(server.state, Cluster, {
      id: "one",
      spec: {},
      labels: { "example.org/env": "prod" },
    });
  };
  return { ...server, admin, client, add, failBackup };
}

Deno.test("Alertmanager holds an alert from its start to its resolution", {
  ignore: !HAS_ALERTMANAGER,
}, async () => {
  await using alertmanager = await startAlertmanager();
  await using site = await start();
  const until = (count: number) =>
    within(
      DEADLINE_MS,
      `${count} alerts`,
      async () => (await alertmanager.alerts()).length === count,
    );
  await site.add({ type: "alertmanager" }, `${alertmanager.url}/api/v2/alerts/`);
  await site.failBackup();
  await until(1);
  const [{ labels = {}, annotations = {} } = {}] = await alertmanager.alerts();
  deepEqual(labels, {
    alertname: "BatutaBackupFailed",
    severity: "warning",
    cluster: "one",
    instance: new URL(site.url).host,
    label_example_org_env: "prod",
  });
  deepEqual(annotations, {
    summary: "cluster one: an etcd backup failed",
    description: SHOWN,
    remedies: REMEDY,
  });
  const { problems: [problem] } = await site.client.list({ problems: true });
  deepEqual([problem?.alert?.event, problem?.targets], ["BackupFailed", ["ops"]]);
  await removeResource(site.state, EtcdBackupStatus, "one");
  await until(0);
  await site.client.test({ name: "ops" });
  equal((await alertmanager.alerts())[0]?.labels["alertname"], "BatutaTest");
});

Deno.test("an SMTP server receives plain text over STARTTLS, TLS or an explicit plain connection", {
  ignore: !HAS_SMTP_SERVER,
}, async () => {
  await using smtp = await startSmtpServer();
  await using site = await start();
  const { plain, starttls, tls } = smtp.ports;
  const account = { ...EMAIL, ca: smtp.ca, username: "batuta" };
  const test = async (settings: Settings, url: string, password = ""): Promise<void> => {
    await site.add(settings, url, password);
    await site.client.test({ name: "ops" });
  };
  await rejects(test(EMAIL, `smtp://127.0.0.1:${plain}`), /refused STARTTLS/);
  for (const url of [`smtp://127.0.0.1:${starttls}`, `smtps://127.0.0.1:${tls}`]) {
    await rejects(test({ ...account, ca: "" }, url, SMTP_PASSWORD), /certificate|issuer/i);
    await rejects(test(account, url, "wrong"), /refused the user name or password \(SMTP 535\)$/);
    await test(account, url, SMTP_PASSWORD);
    equal((await smtp.nextEmail()).headers["Subject"], "[info] this is a test notification");
  }
  const to = ["ops@example.org; nobody@example.org,"];
  await rejects(
    test({ ...EMAIL, to, plaintext: true }, `smtp://127.0.0.1:${plain}`),
    /refused nobody@example.org$/,
  );
  deepEqual((await smtp.nextEmail()).to, ["ops@example.org"]);

  await site.add(account, `smtp://127.0.0.1:${starttls}`, SMTP_PASSWORD);
  await site.failBackup();
  const { to: recipients, headers, text } = await smtp.nextEmail();
  const title = "[warning] cluster one: an etcd backup failed";
  deepEqual([recipients, headers["Subject"], headers["Bcc"]], [EMAIL.to, title, undefined]);
  match(headers["Content-Type"] ?? "", /^text\/plain/);
  deepEqual(text.trim().split(/\r?\n/), [
    title,
    `- ${SHOWN}`,
    `Remedy 1: ${REMEDY}`,
    "For the steps that fit now, run: batuta ctl explain one",
    "",
    `${site.url}/ui/clusters/one`,
  ]);
});

Deno.test("only Admins manage targets, whose credentials nobody can read", async () => {
  await using receiver = startReceiver();
  await using other = startReceiver();
  await using site = await start();
  const { client, add } = site;
  const operator = await site.as("operator@example.com", "Operator");
  for (const { localName } of NotificationService.methods) {
    const other = createClient(NotificationService, operator.channel);
    const call = localName === "watch"
      ? Array.fromAsync(other.watch({}))
      : other[localName as "list"]({});
    await rejects(call, { code: "permissionDenied" });
  }
  await add({ type: "alertmanager" }, `${receiver.url}/hidden-path`, "hidden-token");
  await rejects(operator.state.list(NotificationTarget), { code: "permissionDenied" });
  const [stored] = await site.admin.state.list(NotificationTarget);
  ok(stored);
  doesNotMatch(new TextDecoder().decode(stored.protoSpec), /hidden/);
  await rejects(client.add({ name: "ops" }), { code: "alreadyExists" });
  // New routing keeps the credentials, but a new URL does not get the stored token.
  for (const url of ["", other.url]) {
    await add({ type: "Alertmanager", selector: " env=prod " }, url);
    doesNotMatch(JSON.stringify(await client.list({})), /hidden/);
    await client.test({ name: "ops" });
  }
  deepEqual(
    [...receiver.accepted, ...other.accepted].map((
      { path, headers },
    ) => [path, headers["authorization"]]),
    [["/hidden-path/api/v2/alerts", "Bearer hidden-token"], ["/api/v2/alerts", undefined]],
  );
  match((await add({ type: "webhook" }, receiver.url)).secret, /^whsec_/);
  equal((await add({ type: "webhook" }, other.url)).secret, "");

  const invalid: [Settings, string, string, RegExp][] = [
    [{ type: "irc" }, other.url, "", /type must be one of webhook, /],
    [{ type: "slack" }, "hidden/path", "", /starts with https:\/\/ or http:\/\/$/],
    [{ type: "slack", selector: "a==(" }, other.url, "", /selector/],
    [{ type: "slack", selector: "env=prod*" }, other.url, "", /selector.* no wildcards/],
    [{ type: "slack", events: ["Lost"] }, other.url, "", /event must be one of/],
    [{ type: "slack", events: ["MachineJoined"] }, other.url, "", /below the severity warning/],
    [{ type: "slack", ca: "text" }, other.url, "", /PEM certificates/],
    [{ type: "webhook" }, other.url, "hidden", /"whsec_" and 24 to 64 bytes in base64$/],
    [{ type: "telegram" }, other.url, "1:a", /chat must be/],
    [{ ...EMAIL, from: "a@example.org\r\nBcc: b" }, "smtp://127.0.0.1:1", "", /one line/],
    [
      { ...EMAIL, username: "a", plaintext: true },
      "smtp://127.0.0.1:1",
      "b",
      /never sent without TLS/,
    ],
  ];
  for (const [settings, url, secret, message] of invalid) {
    const added = add(settings, url, secret, "x");
    await rejects(added, { code: "invalidArgument", message });
    doesNotMatch(await added.then(String, String), /hidden/);
  }
  await rejects(client.silence({ silence: { cluster: "none" }, seconds: 60 }), /no cluster "none"/);
  const { id, createdBy } = await client.silence({ silence: { target: "ops" }, seconds: 600 });
  equal(createdBy, "admin@example.com");
  await client.remove({ name: "ops" });
  deepEqual(site.state.snapshot(ConfigSecret), []);
  await rejects(client.endSilence({ id }), { code: "notFound" });
  await rejects(client.test({ name: "ops" }), { code: "notFound" });

  const chunks = await Array.fromAsync(site.admin.management.readAuditLog({}));
  const audit = chunks.map(({ auditLog }) => new TextDecoder().decode(auditLog)).join("");
  ok(audit.includes(`"destination":"${receiver.url}"`), audit);
  doesNotMatch(audit, /hidden-|whsec_/);
});
