// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts an audit event to its stored form: one line of JSON in Omni's audit format, limited in
 * size and with secrets redacted.
 *
 * @module
 */

import { redactParameters } from "../../lib/base/redact.ts";
import { redactTree } from "../../lib/base/redact_tree.ts";
import { JoinToken, JoinTokenStatus } from "../../resources/link/join_token.ts";
import { tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import type { AuditEvent } from "./event.ts";

/** A line with the columns that filters use. */
export interface AuditRecord {
  readonly timeMs: number;
  readonly type: string;
  readonly resourceType: string;
  readonly resourceId: string;
  readonly cluster: string;
  readonly actor: string;
  /** The JSON text, without a trailing newline. */
  readonly line: string;
}

/** Callers choose user agents, paths and IDs; long values must not displace other events. */
const MAX_TEXT = 2_048;
const MAX_DETAILS = 65_536;

function clean(text: string): string {
  const kept = redactParameters(text.slice(0, MAX_TEXT)).toWellFormed();
  return text.length > MAX_TEXT ? `${kept}…` : kept;
}

/** Makes the record of an event. */
export function recordOf(event: AuditEvent): AuditRecord {
  const { timeMs, type, principal, resourceId: id = "" } = event;
  const isToken = id !== "" &&
    [JoinToken, JoinTokenStatus].some(({ type }) => type === event.resourceType);
  const resourceId = isToken ? tokenFingerprint(id) : clean(id);
  const [resourceType, cluster] = [clean(event.resourceType ?? ""), clean(event.cluster ?? "")];
  const text = (each: string): string => clean(isToken ? each.replaceAll(id, resourceId) : each);
  // The name of a detail may contain "token" without its value being a secret, so objects are
  // redacted by their own keys.
  const details: object = Object.assign(
    {},
    ...Object.entries(event.details ?? {}).map(([name, value]) =>
      typeof value === "object"
        ? { [name]: redactTree(value, { text }) }
        : redactTree({ [name]: value }, { text })
    ),
  );
  const { length } = JSON.stringify(details);
  const line = JSON.stringify({
    event_type: type,
    resource_type: resourceType || undefined,
    resource_id: resourceId || undefined,
    cluster_id: cluster || undefined,
    event_ts: timeMs,
    event_data: {
      ...(length > MAX_DETAILS ? { omitted: `details of ${length} characters` } : details),
      session: {
        user_agent: clean(event.userAgent),
        ip_address: event.address,
        user_id: principal?.userId || undefined,
        role: principal?.role,
        email: principal?.identity,
        fingerprint: principal?.keyId,
        public_key_expiration: principal?.keyExpiresMs && Math.floor(principal.keyExpiresMs / 1000),
      },
    },
  });
  return {
    timeMs,
    type,
    resourceType,
    resourceId,
    cluster,
    actor: principal?.identity ?? "",
    line,
  };
}

/** A record that marks where events were lost. */
export function gapRecord(lost: number, timeMs: number): AuditRecord {
  const type = "audit_log_gap";
  const line = JSON.stringify({
    event_type: type,
    event_ts: timeMs,
    event_data: { lost_events: lost, session: { user_agent: "batuta" } },
  });
  return { timeMs, type, resourceType: "", resourceId: "", cluster: "", actor: "", line };
}
