// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that adds or edits a notification target. @module */

import { useState } from "react";
import { parseDuration } from "../../../lib/lang/duration.ts";
import {
  NotificationService,
  type NotificationTargetInfo,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { EVENTS } from "../../../resources/notifications/events.ts";
import { NotificationTarget } from "../../../resources/notifications/notifications.ts";
import type { Api } from "../../core/connection/api.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Checkbox, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { Code } from "../../core/parts/text.tsx";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";
import { withOwners } from "../../core/preview/owners.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { delayOf } from "./target_card.tsx";
import { formOf, TYPE_FORMS } from "./target_types.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

type Values = ReturnType<typeof initialValues>;
type TextName = Exclude<keyof Values, "events" | "plaintext">;

interface FieldsProps {
  values: Values;
  field(name: TextName): { value: string; onChange(value: string): void };
  update(changes: Partial<Values>): void;
}

const TYPES = Object.entries(TYPE_FORMS).map(([value, { label }]) => ({ value, label }));
const SEVERITIES = [
  { value: "info", label: "All events" },
  { value: "warning", label: "Warning and critical" },
  { value: "critical", label: "Critical only" },
];
const KEPT = "Leave empty to keep the stored value.";

function initialValues({ name = "", settings }: Partial<NotificationTargetInfo>) {
  const { type = "slack", selector = "", severity = "info", events = [], ca = "" } = settings ?? {};
  const { chat = "", from = "", to = [], username = "", plaintext = false } = settings ?? {};
  const routing = { selector, severity, events, delay: settings ? delayOf(settings) : "2m" };
  const email = { from, to: to.join(", "), username, plaintext };
  return { name, type, url: "", secret: "", ca, chat, ...email, ...routing };
}

/** The server never sends a stored secret to a new URL. */
function keepsSecret({ type, url }: Values): boolean {
  return type === "webhook" || url === "";
}

function planOf(values: Values, replace: boolean): Plan {
  const { type, url, selector, severity, events, ca, delay } = values;
  const name = values.name.trim();
  const secret = formOf(type).secret ? values.secret : "";
  const chat = type === "telegram" ? values.chat : "";
  const { from = "", to = "", username = "", plaintext = false } = type === "email" ? values : {};
  const delaySeconds = Math.min(Math.round(parseDuration(delay) ?? 0), 2 ** 31);
  const routing = { selector, severity, events, delaySeconds };
  const settings = { type, ...routing, ca, chat, from, to: to ? [to] : [], username, plaintext };
  const step = call(
    `${replace ? "Update" : "Add"} the ${formOf(type).label} target ${name}`,
    async (api) => {
      const reply = await api.client(NotificationService)
        .add({ name, settings, credentials: { url, secret }, replace });
      return reply.secret && (
        <>
          <Notice tone="changing" title="Copy the signing secret now: it is shown only once">
            The receiver verifies messages with it, using any Standard Webhooks library.
          </Notice>
          <Code label="Signing secret" text={reply.secret} />
        </>
      );
    },
  );
  const options = {
    type,
    "url-file": url && "url.txt",
    "secret-file": secret && "secret.txt",
    "target-ca": ca && "ca.pem",
    ...{ chat, from, to, username, selector, severity, events: events.join(","), delay },
  };
  const dropsSecret = replace && formOf(type).secret && secret === "" && !keepsSecret(values);
  return {
    steps: [step],
    notes: [
      dropsSecret
        ? "A stored token or password is deleted, because the URL changes. To keep it, enter it again."
        : "The server stores the URL and the secret, and never shows them again.",
    ],
    command: ctl(
      ...["notification", "create", name],
      ...Object.entries(options).flatMap(([option, value]) => value ? [`--${option}`, value] : []),
      ...plaintext ? ["--plaintext"] : [],
      ...replace ? ["--replace"] : [],
    ),
  };
}

async function planEdit(api: Api, target: NotificationTargetInfo, values: Values): Promise<Plan> {
  const { targets } = await api.client(NotificationService).list({});
  const current = targets.find(({ name }) => name === target.name);
  if (!current) return { steps: [], problems: [`${target.name} was deleted by another user`] };
  const merged = mergeEdits(initialValues(target), values, initialValues(current));
  const plan = { ...planOf(merged.value, true), problems: describeConflicts(merged) };
  return withOwners(api, plan, NotificationTarget, target.name);
}

/** Renders the form; with `target`, it edits that target. */
export function TargetDialog(
  { target, onClose }: { target: NotificationTargetInfo | undefined; onClose(): void },
) {
  const [values, setValues] = useState(() => initialValues(target ?? {}));
  const update = (changes: Partial<Values>): void =>
    setValues((before) => ({ ...before, ...changes }));
  const field = (name: TextName) => ({
    value: values[name],
    onChange: (value: string) => update({ [name]: value }),
  });
  const title = target ? `Edit ${target.name}` : "Add notification target";
  const nameError = !/^(?:[a-z0-9][-a-z0-9]*)?$/.test(values.name.trim()) &&
    'Use only lower-case letters, digits and "-"';
  const delayError = !((parseDuration(values.delay) ?? -1) >= 0) &&
    "Enter a duration such as 90s or 5m";
  const plan = (api: Api) =>
    target
      ? planEdit(api, target, values)
      : withOwners(api, planOf(values, false), NotificationTarget);
  return (
    <FormDialog
      title={title}
      onClose={onClose}
      needs="Admin"
      disabled={nameError || delayError}
      proposal={() => ({ verb: target ? "Save" : "Add", plan })}
    >
      {!target && (
        <div className="notification-fields">
          <TextField
            label="Name"
            required
            placeholder="on-call"
            error={nameError}
            {...field("name")}
          />
          <Select label="Type" options={TYPES} {...field("type")} />
        </div>
      )}
      <DestinationFields {...{ values, field, update }} isNew={!target} />
      <div className="notification-fields">
        <Select label="Severity" options={SEVERITIES} {...field("severity")} />
        <TextField
          label="Cluster labels"
          placeholder="env=prod"
          hint="Empty for all clusters."
          {...field("selector")}
        />
      </div>
      <details>
        <summary>Events, delay and private CA</summary>
        <div className="stack">
          <EventChoices values={values} update={update} />
          <TextField
            label="Delay"
            hint="How long a problem must last, or be gone, to be reported."
            error={delayError}
            {...field("delay")}
          />
          <TextArea
            label="CA certificates"
            placeholder="-----BEGIN CERTIFICATE-----"
            {...field("ca")}
          />
        </div>
      </details>
    </FormDialog>
  );
}

function DestinationFields({ values, field, update, isNew }: FieldsProps & { isNew: boolean }) {
  const { type, plaintext } = values;
  const { url, secret } = formOf(type);
  return (
    <>
      <TextField
        {...url}
        required={isNew && type !== "telegram"}
        hint={isNew ? url.hint : KEPT}
        {...field("url")}
      />
      {type === "telegram" && (
        <TextField label="Chat" required placeholder="-1001234567890" {...field("chat")} />
      )}
      {type === "email" && (
        <>
          <div className="notification-fields">
            <TextField label="From" required placeholder="batuta@example.com" {...field("from")} />
            <TextField label="To" required placeholder="ops@example.com" {...field("to")} />
          </div>
          <Checkbox
            label="Send without TLS, to a local relay"
            value={plaintext}
            onChange={(plaintext) => update({ plaintext })}
          />
          <TextField label="User name" {...field("username")} />
        </>
      )}
      {secret && (
        <TextField
          label={secret.label}
          type="password"
          hint={!isNew && keepsSecret(values) ? KEPT : secret.hint}
          {...field("secret")}
        />
      )}
    </>
  );
}

function EventChoices({ values: { events }, update }: Omit<FieldsProps, "field">) {
  return (
    <fieldset className="notification-fields">
      <legend>Only these events (none selected: all)</legend>
      {Object.keys(EVENTS).map((event) => (
        <Checkbox
          key={event}
          label={event}
          value={events.includes(event)}
          onChange={(isOn) =>
            update({ events: isOn ? [...events, event] : events.filter((each) => each !== event) })}
        />
      ))}
    </fieldset>
  );
}
