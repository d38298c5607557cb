// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, doesNotMatch, equal, match, ok, rejects, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { Webhook } from "standardwebhooks";
import { systemClock } from "../../../lib/base/clock.ts";
import { detailOf, formatError } from "../../../lib/base/errors.ts";
import { configOf } from "../../changes/inline_notification_target.ts";
import {
  NotificationMessageSpecSchema,
  NotificationSettingsSchema,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { createAuthority, issue } from "../../../lib/rpc/stream/testing_certificates.ts";
import { alertOf } from "../../../controllers/fleet/notifications/findings.ts";
import { targetOf } from "../../../resources/notifications/settings.ts";
import type { Settings } from "./testing.ts";
import { createSend } from "./send.ts";
import { startReceiver } from "./testing_receiver.ts";

const ODD = "<!channel> @here *b* [a](b) ```\r\n&x\u202e\u001b";
const SHOWN = "<!channel> @here *b* [a](b) ``` &x";
const TITLE = "[warning] cluster prod: a machine is lost";
const LINK = "https://batuta.example.com/ui/clusters/prod";
const TOKEN = "12345:bot-token_value";

function messageOf(clusters = ["prod"], message = "not connected") {
  const alerts = clusters.map((cluster) =>
    alertOf([{ event: "MachineLost", cluster, id: "m", name: ODD, message }], {
      labelsOf: () => ({ env: "prod" }),
    }, 0)
  );
  return create(NotificationMessageSpecSchema, { id: "msg_1", alerts });
}

async function send(settings: Settings, url: string, secret = "", message = messageOf()) {
  const { spec, secrets } = configOf("a", create(NotificationSettingsSchema, settings), {
    url,
    secret,
  });
  const target = targetOf(spec, (name) => secrets.get(name));
  await createSend("https://batuta.example.com", systemClock)(
    target,
    message,
    new AbortController().signal,
  );
  return target;
}

Deno.test("the reference library of Standard Webhooks verifies a webhook", async () => {
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=receiver");
  await using receiver = startReceiver({ cert, key: key.replaceAll("ED25519 ", "") });
  const url = `${receiver.url.replace("//", "//me:p%40ss@")}/hook?a=b`;
  const secret = `whsec_${btoa("a key of at least 24 bytes")}`;
  await rejects(send({ type: "webhook" }, url, secret), /certificate/);
  const { credentials } = await send({ type: "webhook", ca: authority.cert }, url, secret);
  const [{ body = "", headers = {}, path = "" } = {}] = receiver.accepted;
  deepEqual([path, headers["authorization"], headers["webhook-id"]], [
    "/hook?a=b",
    `Basic ${btoa("me:p@ss")}`,
    "msg_1",
  ]);
  const webhook = new Webhook(credentials.secret);
  throws(() => webhook.verify(body.replace("prod", "test"), headers), /signature/);
  const time = "1970-01-01T00:00:00.000Z";
  const alert = {
    key: "MachineLost/prod/",
    event: "MachineLost",
    status: "firing",
    severity: "warning",
    cluster: "prod",
    labels: { env: "prod" },
    group: "",
    summary: "cluster prod: a machine is lost",
    count: 1,
    subjects: [{ id: "m", name: SHOWN, message: "not connected" }],
    remedies: [],
    startsAt: time,
  };
  deepEqual(webhook.verify(body, headers), {
    type: "batuta.notification",
    timestamp: time,
    data: { title: TITLE, severity: "warning", url: LINK, alerts: [alert] },
  });
});

Deno.test("an open problem is sent with the remedies of its reason code", async () => {
  await using receiver = startReceiver();
  const alert = alertOf(
    [{
      event: "ActionRequired",
      cluster: "prod",
      group: "HookFailed",
      id: "m",
      name: "m",
      message: "it fails",
    }],
    { labelsOf: () => ({}) },
    0,
  );
  for (const status of ["firing", "resolved"]) {
    const message = create(NotificationMessageSpecSchema, { alerts: [{ ...alert, status }] });
    await send({ type: "mattermost" }, receiver.url, "", message);
  }
  const [firing, resolved] = receiver.accepted.map(({ body }) => JSON.parse(body).text);
  match(firing, /Remedy 1: Fix the error of the hook.*\nRemedy 2: .*\n.*batuta ctl explain prod\n/);
  doesNotMatch(resolved, /Remedy/);
});

Deno.test("a host name is plain text in Slack, Mattermost and Telegram", async () => {
  await using receiver = startReceiver();
  await send({ type: "slack" }, receiver.url);
  await send({ type: "mattermost" }, receiver.url);
  await send({ type: "telegram", chat: "-100" }, `${receiver.url}/proxy/`, TOKEN);
  const [slack, mattermost, telegram] = receiver.accepted.map(({ body }) => JSON.parse(body));
  deepEqual([slack.text, slack.mrkdwn, slack.blocks[0].text], [TITLE, false, {
    type: "plain_text",
    text: `${TITLE}\n- &lt;!channel&gt; @here *b* [a](b) \`\`\` &amp;x: not connected`,
    emoji: false,
  }]);
  deepEqual(mattermost.text.split("\n"), [
    "```",
    TITLE,
    "- ‹!channel› @here *b* [a](b) ''' &x: not connected",
    "```",
    LINK,
  ]);
  const text = `${TITLE}\n- ${SHOWN}: not connected`;
  deepEqual(telegram, {
    chat_id: "-100",
    text: `${text}\n${LINK}`,
    entities: [{ type: "pre", offset: 0, length: text.length }],
    link_preview_options: { is_disabled: true },
  });
  equal(receiver.accepted[2]?.path, `/proxy/bot${TOKEN}/sendMessage`);
});

Deno.test("a large message stays within the limits of the chats", async () => {
  await using receiver = startReceiver();
  const large = messageOf(
    Array.from({ length: 300 }, (_, index) => `c${index}`),
    "&😀".repeat(999),
  );
  await send({ type: "slack" }, receiver.url, "", large);
  await send({ type: "telegram", chat: "@ops" }, receiver.url, TOKEN, large);
  const [slack, { text }] = receiver.accepted.map(({ body }) => JSON.parse(body));
  ok(slack.blocks[0].text.text.length <= 3_000 && slack.blocks[0].text.text.isWellFormed());
  ok(text.length <= 4_000 && text.isWellFormed());
  match(text, /^\[warning\] 300 machines are lost\n.*\nand 29\d more alerts\n/s);
});

Deno.test("a redirect is not followed, and no error contains a credential", async () => {
  await using other = startReceiver();
  const failureOf = (url: string) =>
    send({ type: "telegram", chat: "1" }, `${url}/secret-path?key=secret-query`, TOKEN)
      .then(() => "sent", (error) => {
        doesNotMatch(Deno.inspect(error), /secret-|bot-token/);
        const [isRejected, retryAfterMs] = ["isRejected", "retryAfterMs"].map((name) =>
          detailOf(error, name)
        );
        return `${formatError(error).replace(url, "URL")} ${isRejected} ${retryAfterMs}`;
      });
  const receiver = startReceiver();
  try {
    const answers: [typeof receiver.answer, RegExp][] = [
      [() => Response.redirect(other.url, 307), /^URL: HTTP 307: redirects are not followed/],
      [
        ({ path }) => new Response(`Cannot POST ${path}`, { status: 404 }),
        /^URL: HTTP 404 false 0$/,
      ],
      [
        ({ path }) => Response.json({ description: `no ${path}` }, { status: 400 }),
        /^URL: HTTP 400: no \/REDACTED\/.* true 0$/,
      ],
      [
        () => new Response("rate_limited", { status: 429, headers: { "retry-after": "7" } }),
        /^URL: HTTP 429: rate_limited false 7000$/,
      ],
    ];
    for (const [answer, expected] of answers) {
      receiver.answer = answer;
      match(await failureOf(receiver.url), expected);
    }
  } finally {
    await receiver[Symbol.asyncDispose]();
  }
  deepEqual(other.accepted, []);
  match(await failureOf(receiver.url), /^URL: .*Connection refused/);
});

Deno.test("the traces of the runtime do not contain a target's URL", async () => {
  await using receiver = startReceiver();
  const program = `
    import { post } from ${JSON.stringify(import.meta.resolve("./http.ts"))};
    const url = new URL("${receiver.url}/secret-path");
    await post({ url, body: "{}" }, "", new AbortController().signal);
    await (await fetch("${receiver.url}/other-path")).text();`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", program],
    env: { OTEL_DENO: "true", OTEL_EXPORTER_OTLP_PROTOCOL: "console", NO_COLOR: "1" },
  }).output();
  const traces = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  deepEqual(receiver.accepted.map(({ path }) => path), ["/secret-path", "/other-path"]);
  match(traces, /url\.full: \S+other-path/);
  doesNotMatch(traces, /secret-path/);
});
