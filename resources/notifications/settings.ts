// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates and normalizes notification targets and silences. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { parseMachineId } from "../../lib/base/ids.ts";
import { sh } from "../../lib/base/shell.ts";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import {
  type NotificationCredentials,
  NotificationCredentialsSchema,
  type NotificationSettings,
  NotificationSettingsSchema,
  type NotificationSilenceSpec,
  NotificationSilenceSpecSchema,
  type NotificationTargetConfig,
} from "../../proto/gen/batuta/notification_pb.ts";
import { credentialId, originOf } from "../config/credentials.ts";
import {
  DEFAULT_DELAY_SECONDS,
  EVENT_SEVERITIES,
  EVENTS,
  TARGET_TYPES,
  urgencyOf,
} from "./events.ts";
import type { NotificationSilence } from "./notifications.ts";

/** A receiver of notifications. */
export interface Target {
  readonly settings: NotificationSettings;
  readonly credentials: NotificationCredentials;
}

type Silence = Resource<typeof NotificationSilence>;

const MAX_SILENCE_SECONDS = 366 * 86_400;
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

function eventsOf(values: readonly string[]): string[] {
  return [...new Set(listOf(values).map((name) => choose("event", name, Object.keys(EVENTS))))];
}

/** Whether a target's events and severity include an event. */
export function acceptsEvent({ events, severity }: NotificationSettings, event: string): boolean {
  return (events.length === 0 || events.includes(event)) &&
    urgencyOf(event) >= EVENT_SEVERITIES.findIndex((each) => each === severity);
}

/** The normalized settings of a target. Throws `invalidArgument` with the violated rule. */
export function settingsOf(given: NotificationTargetConfig): NotificationSettings {
  const delaySeconds = given.delay
    ? parseDuration(given.delay.trim()) ?? NaN
    : DEFAULT_DELAY_SECONDS;
  check(
    delaySeconds >= 0 && delaySeconds <= MAX_DELAY_SECONDS,
    `the delay must be a duration of at most 24h: got ${quoted(given.delay)}`,
  );
  const settings = create(NotificationSettingsSchema, {
    type: choose("type", given.type, TARGET_TYPES),
    severity: choose("severity", given.severity || "info", EVENT_SEVERITIES),
    events: eventsOf(given.events),
    selector: lineOf("selector", given.selector),
    delaySeconds: Math.ceil(delaySeconds),
    ca: given.ca.trim(),
    chat: lineOf("chat", given.chat),
    from: lineOf("sender", given.from),
    to: listOf(given.to),
    username: lineOf("user name", given.username),
    plaintext: given.plaintext,
  });
  const unsent = settings.events.find((event) => !acceptsEvent(settings, event));
  check(unsent === undefined, `the event ${unsent} is below the severity ${settings.severity}`);
  check(settings.type === "telegram" || settings.chat === "", "only a Telegram target has a chat");
  return settings;
}

/** The URL in a target's spec, or its default. */
export function urlOf({ url, type }: Pick<NotificationTargetConfig, "url" | "type">): string {
  return lineOf("URL", url) || (/telegram/i.test(type) ? TELEGRAM_URL : "");
}

/** The IDs of the secrets that a target names. */
export function secretIdsOf(spec: NotificationTargetConfig): string[] {
  return [spec.urlSecret, spec.tokenSecret].filter(Boolean).map((name) =>
    credentialId(urlOf(spec), name)
  );
}

/**
 * Joins a spec with the values of its secrets, which `find` returns by name.
 *
 * @throws CodedError `invalidArgument`, which quotes no value.
 */
export function targetOf(
  spec: NotificationTargetConfig,
  find: (name: string) => string | undefined,
): Target {
  const valueOf = (name: string): string => {
    const value = name && find(name);
    if (value !== undefined) return lineOf("secret", value);
    const command = sh`batuta ctl secret set ${originOf(urlOf(spec))} ${name}`;
    throw new CodedError(
      "invalidArgument",
      `a secret is missing for this URL and CA; set it with "${command}"`,
    );
  };
  const [url, secret] = [valueOf(spec.urlSecret) || urlOf(spec), valueOf(spec.tokenSecret)];
  const settings = settingsOf(spec);
  const credentials = create(NotificationCredentialsSchema, { url, secret });
  (settings.type === "email" ? checkEmail : checkHttp)(settings, credentials);
  const origin = originOf(urlOf(spec));
  check(originOf(url) === origin, `the secret "${spec.urlSecret}" must be a URL on ${origin}`);
  return { settings, credentials };
}

/** A silence with normalized filters. Throws `invalidArgument` with the violated rule. */
export function silenceOf({ metadata, spec }: Silence): NotificationSilenceSpec {
  const [duration, until] = [spec.duration.trim(), spec.until.trim()];
  const machine = spec.machine.trim() && parseMachineId(spec.machine.trim());
  check(machine !== undefined, `the machine must be a UUID: got ${quoted(spec.machine)}`);
  check((duration === "") !== (until === ""), 'it needs either "duration" or "until"');
  const seconds = parseDuration(duration) ?? 0;
  check(
    duration === "" || seconds >= 1 && seconds <= MAX_SILENCE_SECONDS,
    `it must last from 1s to 366 days: got ${quoted(duration)}`,
  );
  check(
    until === "" || /^\d{4}-.*(?:Z|[-+]\d\d:\d\d)$/i.test(until) && Date.parse(until) > 0,
    `"until" must be a time with a zone, such as 2027-01-02T03:00:00Z: got ${quoted(until)}`,
  );
  return create(NotificationSilenceSpecSchema, {
    id: metadata.id,
    target: spec.target.trim(),
    cluster: spec.cluster.trim(),
    machine,
    events: eventsOf(spec.events),
    comment: lineOf("comment", spec.comment),
    createdBy: spec.runAs?.name ?? "",
    endsMs: until ? Date.parse(until) : instantMs(metadata.created) + 1000 * seconds,
  });
}

/** The silences that have not ended, the first to end first. */
export function activeSilences(all: readonly Silence[], nowMs: number): NotificationSilenceSpec[] {
  return all.map(silenceOf).filter(({ endsMs }) => endsMs > nowMs).sort((a, b) =>
    a.endsMs - b.endsMs
  );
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
