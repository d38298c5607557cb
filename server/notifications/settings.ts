// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates and normalizes the settings and credentials of a notification target. @module */

import { randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { CodedError, formatError } from "../../base/errors.ts";
import { parseSelector } from "../../cosi/state/label_selector.ts";
import {
  type AddNotificationTargetRequest,
  type NotificationCredentials,
  NotificationCredentialsSchema,
  type NotificationSettings,
  NotificationSettingsSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import {
  DEFAULT_DELAY_SECONDS,
  EVENT_SEVERITIES,
  EVENTS,
  TARGET_TYPES,
} from "../../resources/notifications/events.ts";
import { isPublicCaBundle } from "../../rpc/stream/client_certificate.ts";
import { acceptsEvent } from "./routing.ts";
import type { Target } from "./send/delivery.ts";

const TELEGRAM_URL = "https://api.telegram.org";
const MAX_DELAY_SECONDS = 86_400;
const MAX_TEXT_LENGTH = 4_096;
const MAX_RECIPIENTS = 50;
const ADDRESS = /^[\w.!#$%&'*+/=?^`{|}~-]{1,64}@[\p{L}\p{N}][\p{L}\p{N}.-]{0,252}$/u;

/** Throws `invalidArgument` with the rule unless it holds. */
export function check(holds: boolean, rule: string): asserts holds {
  if (!holds) throw new CodedError("invalidArgument", rule);
}

/** Quotes a value for an error message. */
export function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 64));
}

/** Trims a value that must be one line. */
export function lineOf(field: string, text: string): string {
  const line = text.trim();
  check(
    line.length <= MAX_TEXT_LENGTH && !/\p{Cc}/u.test(line),
    `the ${field} must be one line of at most ${MAX_TEXT_LENGTH} characters`,
  );
  return line;
}

/** Finds a name in any letter case, and with or without separators. */
function choose<T extends string>(field: string, text: string, choices: readonly T[]): T {
  const word = text.replace(/[\s_-]/g, "").toLowerCase();
  const choice = choices.find((each) => each.toLowerCase() === word);
  check(
    choice !== undefined,
    `the ${field} must be one of ${choices.join(", ")}: got ${quoted(text)}`,
  );
  return choice;
}

function listOf(values: readonly string[]): string[] {
  return [...new Set(values.flatMap((value) => value.split(/[\s,;]+/)).filter(Boolean))];
}

/** Normalizes a list of event names. */
export function eventsOf(values: readonly string[]): string[] {
  return [...new Set(listOf(values).map((name) => choose("event", name, Object.keys(EVENTS))))];
}

/**
 * Builds the target of a request. No error quotes the URL or the secret.
 *
 * @param previous The target that the request replaces.
 * @throws CodedError `invalidArgument` with the violated rule.
 */
export function targetOf(
  request: AddNotificationTargetRequest,
  previous: Target | undefined,
): Target & { readonly isSecretNew: boolean } {
  check(
    /^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/.test(request.name),
    'the name must be at most 63 lower-case letters, digits and inner "-"',
  );
  const settings = normalize(request.settings ?? create(NotificationSettingsSchema));
  const { type } = settings;
  const kept = previous?.settings.type === type ? previous.credentials : undefined;
  const givenUrl = lineOf("URL", request.credentials?.url ?? "");
  const url = givenUrl || kept?.url || (type === "telegram" ? TELEGRAM_URL : "");
  // A stored secret is never sent to a new URL. A signing secret is not sent at all.
  const keepsSecret = type === "webhook" ||
    givenUrl === "" && (type !== "email" || settings.username !== "");
  const known = lineOf("secret", request.credentials?.secret ?? "") ||
    (keepsSecret && kept?.secret || "");
  const isSecretNew = type === "webhook" && known === "";
  const secret = isSecretNew ? `whsec_${randomBytes(32).toString("base64")}` : known;
  const credentials = create(NotificationCredentialsSchema, { url, secret });
  check(type === "telegram" || settings.chat === "", "only a Telegram target has a chat");
  if (type === "email") checkEmail(settings, credentials);
  else checkHttp(settings, credentials);
  return { settings, credentials, isSecretNew };
}

function normalize(given: NotificationSettings): NotificationSettings {
  const settings = {
    ...given,
    type: choose("type", given.type, TARGET_TYPES),
    severity: choose("severity", given.severity || "info", EVENT_SEVERITIES),
    events: eventsOf(given.events),
    selector: lineOf("selector", given.selector),
    delaySeconds: given.delaySeconds ?? DEFAULT_DELAY_SECONDS,
    ca: given.ca.trim(),
    chat: lineOf("chat", given.chat),
    from: lineOf("sender", given.from),
    to: listOf(given.to),
    username: lineOf("user name", given.username),
  };
  const { selector, delaySeconds, ca, events, severity } = settings;
  try {
    if (selector !== "") parseSelector(selector);
  } catch (error) {
    throw new CodedError("invalidArgument", formatError(error));
  }
  check(delaySeconds <= MAX_DELAY_SECONDS, `the delay must be at most 24h: got ${delaySeconds}s`);
  check(ca === "" || isPublicCaBundle(ca), "the CA must be PEM certificates of at most 256 KiB");
  const unsent = events.find((event) => !acceptsEvent(settings, event));
  check(unsent === undefined, `the event ${unsent} is below the severity ${severity}`);
  return settings;
}

function checkHttp(settings: NotificationSettings, { url, secret }: NotificationCredentials): void {
  const { type, from, to, username, plaintext, chat } = settings;
  const parsed = URL.parse(url);
  check(
    parsed !== null && /^https?:\/\//i.test(url),
    "it needs a URL that starts with https:// or http://",
  );
  check(
    from + username === "" && to.length === 0 && !plaintext,
    "only an email target has a sender, recipients, a user name or the plaintext option",
  );
  if (type === "webhook") {
    const key = /^whsec_(?:[A-Za-z0-9+/]{4}){8,21}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;
    check(key.test(secret), 'the secret must be "whsec_" and 24 to 64 bytes in base64');
  } else if (type === "telegram") {
    check(/^\d+:[\w-]+$/.test(secret), "it needs the bot's token as its secret: DIGITS:LETTERS");
    check(/^(?:-?\d+|@\w+)$/.test(chat), `the chat must be an ID or @CHANNEL: got ${quoted(chat)}`);
  } else if (type === "alertmanager") {
    check(/^[!-~]*$/.test(secret), "the bearer token must be printable ASCII without spaces");
    check(secret === "" || parsed.username === "", "use a user in the URL or a token, not both");
  } else check(secret === "", "it needs no secret besides its URL");
}

function checkEmail(
  settings: NotificationSettings,
  { url, secret }: NotificationCredentials,
): void {
  const { from, to, username, plaintext } = settings;
  const parsed = URL.parse(url);
  check(
    parsed !== null && /^smtps?:\/\/[^/@?#]+\/?$/i.test(url),
    "it needs the URL smtp://HOST[:PORT] for STARTTLS or smtps://HOST[:PORT] for TLS, without a user",
  );
  check(ADDRESS.test(from), `the sender must be an email address: got ${quoted(from)}`);
  check(
    to.length > 0 && to.length <= MAX_RECIPIENTS,
    `it needs 1 to ${MAX_RECIPIENTS} recipients: got ${to.length}`,
  );
  for (const address of to) {
    check(ADDRESS.test(address), `a recipient must be an email address: got ${quoted(address)}`);
  }
  check((username === "") === (secret === ""), "a user name and a password need each other");
  check(!plaintext || parsed.protocol === "smtp:", "the plaintext option needs an smtp:// URL");
  check(!plaintext || secret === "", "a password is never sent without TLS");
}
