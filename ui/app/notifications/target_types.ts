// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names and the credential fields of each type of target. @module */

import type { TargetType } from "../../../resources/notifications/events.ts";

interface TypeForm {
  readonly label: string;
  readonly url: { readonly label: string; readonly placeholder: string; readonly hint?: string };
  readonly secret?: { readonly label: string; readonly hint: string };
}

/** In the order of the form's choices. */
export const TYPE_FORMS: Readonly<Record<TargetType, TypeForm>> = {
  slack: {
    label: "Slack",
    url: { label: "Incoming webhook URL", placeholder: "https://hooks.slack.com/services/…" },
  },
  mattermost: {
    label: "Mattermost",
    url: { label: "Incoming webhook URL", placeholder: "https://chat.example.com/hooks/…" },
  },
  telegram: {
    label: "Telegram",
    url: { label: "API URL", placeholder: "https://api.telegram.org", hint: "Optional." },
    secret: { label: "Bot token", hint: "The token that BotFather gave you." },
  },
  email: {
    label: "Email",
    url: {
      label: "SMTP server",
      placeholder: "smtp://mail.example.com:587",
      hint: "smtp:// uses STARTTLS, and smtps:// uses TLS.",
    },
    secret: { label: "Password", hint: "Only with a user name." },
  },
  alertmanager: {
    label: "Alertmanager",
    url: { label: "URL", placeholder: "http://alertmanager.example.com:9093" },
    secret: { label: "Bearer token", hint: "Optional." },
  },
  webhook: {
    label: "Webhook",
    url: { label: "URL", placeholder: "https://hooks.example.com/batuta" },
    secret: { label: "Signing secret", hint: "Optional: the server generates a secret." },
  },
};

/** The form of a stored type. */
export function formOf(type: string): TypeForm {
  return TYPE_FORMS[type as TargetType] ?? TYPE_FORMS.webhook;
}
