// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the HTTP request for each type of target. Host names and reasons come from machines, so
 * every format marks them as plain text.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { definitionOf, type TargetType } from "../../../resources/notifications/events.ts";
import type { Alert } from "../../../controllers/fleet/notifications/findings.ts";
import type { Delivery } from "./delivery.ts";
import type { JsonRequest } from "./http.ts";
import { detailsOf, headingOf, linkOf, remediesOf, severityOf, textOf, titleOf } from "./text.ts";

/** Alertmanager resolves a firing alert that is not repeated within this time. */
const FIRING_LIFETIME_MS = 3_600_000;
/** Longer than the usual `group_interval`, so that Alertmanager forwards a one-time event. */
const EVENT_LIFETIME_MS = 15 * 60_000;
/** Telegram and Mattermost take about 4,000 characters, and a Slack section takes 3,000. */
const CHAT_LENGTH = 2_900;

const BUILDERS: Readonly<Record<Exclude<TargetType, "email">, (of: Delivery) => JsonRequest>> = {
  webhook,
  alertmanager,
  slack,
  mattermost,
  telegram,
};

/** The request that delivers a message. */
export function requestOf(delivery: Delivery): JsonRequest {
  return BUILDERS[delivery.settings.type as keyof typeof BUILDERS](delivery);
}

function timeOf(ms: number): string {
  return new Date(ms).toISOString();
}

function withPath(base: string, path: string): URL {
  const url = new URL(base);
  url.pathname = url.pathname.replace(/\/$/, "").replace(/\/api\/v2\/alerts$/, "") + path;
  return url;
}

/** Signed as the Standard Webhooks specification describes. */
function webhook({ credentials, message, serverUrl, nowMs }: Delivery): JsonRequest {
  const { id, alerts, createdMs } = message;
  const body = JSON.stringify({
    type: "batuta.notification",
    timestamp: timeOf(createdMs),
    data: {
      title: titleOf(alerts),
      severity: severityOf(alerts),
      url: linkOf(serverUrl, alerts),
      alerts: alerts.map((alert) => ({
        key: alert.key,
        event: alert.event,
        status: alert.status,
        severity: definitionOf(alert.event).severity,
        cluster: alert.cluster,
        labels: alert.labels,
        group: alert.group,
        summary: headingOf(alert),
        count: alert.count,
        subjects: alert.subjects.map(({ id, name, message }) => ({ id, name, message })),
        remedies: remediesOf(alert),
        startsAt: timeOf(alert.startsMs),
        endsAt: alert.status === "resolved" ? timeOf(alert.endsMs) : undefined,
      })),
    },
  });
  const timestamp = String(Math.floor(nowMs / 1000));
  const key = Buffer.from(credentials.secret.slice("whsec_".length), "base64");
  const signature = createHmac("sha256", key).update(`${id}.${timestamp}.${body}`).digest("base64");
  return {
    url: new URL(credentials.url),
    headers: {
      "webhook-id": id,
      "webhook-timestamp": timestamp,
      "webhook-signature": `v1,${signature}`,
    },
    body,
  };
}

function alertmanager({ credentials, message, serverUrl, nowMs }: Delivery): JsonRequest {
  const endMsOf = ({ status, endsMs }: Alert): number =>
    status === "resolved"
      ? endsMs
      : nowMs + (status === "firing" ? FIRING_LIFETIME_MS : EVENT_LIFETIME_MS);
  const alerts = message.alerts.map((alert) => ({
    labels: {
      ...Object.fromEntries(
        Object.entries(alert.labels).map((
          [key, value],
        ) => [`label_${key.replace(/\W/g, "_")}`, value]),
      ),
      alertname: `Batuta${alert.event}`,
      severity: definitionOf(alert.event).severity,
      instance: new URL(serverUrl).host,
      ...alert.cluster && { cluster: alert.cluster },
      ...alert.group && { group: alert.group },
      // Without this label, Alertmanager would take a later event for a repetition.
      ...alert.status === "event" && { message_id: message.id },
    },
    annotations: {
      summary: headingOf(alert),
      description: detailsOf({ ...alert, status: "firing" }).join("\n"),
      ...remediesOf(alert).length > 0 && { remedies: remediesOf(alert).join("\n") },
    },
    // Alertmanager refuses an alert that ends before it starts, as after a clock correction.
    startsAt: timeOf(Math.min(alert.startsMs, endMsOf(alert))),
    endsAt: timeOf(endMsOf(alert)),
    generatorURL: linkOf(serverUrl, [alert]),
  }));
  return {
    url: withPath(credentials.url, "/api/v2/alerts"),
    headers: credentials.secret ? { authorization: `Bearer ${credentials.secret}` } : {},
    body: JSON.stringify(alerts),
  };
}

/** Slack reads `<…>` as a link or a mention even where formatting is off. */
function escapeSlack(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}

function slack({ credentials, message: { alerts }, serverUrl }: Delivery): JsonRequest {
  const escaped = escapeSlack(textOf(alerts, CHAT_LENGTH));
  const text = escaped.length <= CHAT_LENGTH
    ? escaped
    : `${escaped.slice(0, CHAT_LENGTH).replace(/&\w*$/, "").toWellFormed()}…`;
  const link = `<${escapeSlack(linkOf(serverUrl, alerts))}|Open in Batuta>`;
  const body = {
    text: escapeSlack(titleOf(alerts)),
    mrkdwn: false,
    unfurl_links: false,
    blocks: [
      { type: "section", text: { type: "plain_text", text, emoji: false } },
      { type: "context", elements: [{ type: "mrkdwn", text: link }] },
    ],
  };
  return { url: new URL(credentials.url), body: JSON.stringify(body) };
}

/**
 * Mattermost always renders Markdown, and only a code block has neither formatting nor mentions. It
 * converts Slack's `<…>` forms even there.
 */
function mattermost({ credentials, message: { alerts }, serverUrl }: Delivery): JsonRequest {
  const plain = textOf(alerts, CHAT_LENGTH).replaceAll("`", "'").replaceAll("<", "‹")
    .replaceAll(">", "›");
  const text = ["```", plain, "```", linkOf(serverUrl, alerts)].join("\n");
  return { url: new URL(credentials.url), body: JSON.stringify({ text }) };
}

/** Telegram finds mentions, commands and links in plain text, but not in a `pre` entity. */
function telegram(
  { settings, credentials, message: { alerts }, serverUrl }: Delivery,
): JsonRequest {
  const text = textOf(alerts, CHAT_LENGTH);
  const body = {
    chat_id: settings.chat,
    text: `${text}\n${linkOf(serverUrl, alerts)}`,
    entities: [{ type: "pre", offset: 0, length: text.length }],
    link_preview_options: { is_disabled: true },
  };
  const url = withPath(credentials.url, `/bot${credentials.secret}/sendMessage`);
  return { url, body: JSON.stringify(body) };
}
