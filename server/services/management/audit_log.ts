// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The ReadAuditLog method: streams the audit log to authorized callers, and audits that access.
 *
 * @module
 */

import { toJson } from "@bufbuild/protobuf";
import type { AuditLog } from "../../../access/audit/log.ts";
import { type AuditQuery, followLog, followStart, searchLog } from "../../../access/audit/read.ts";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  AuditLogEventType,
  AuditLogOrderByDir,
  AuditLogOrderByField as Field,
  type ReadAuditLogRequest,
  ReadAuditLogRequestSchema,
} from "../../../proto/gen/omni/management_pb.ts";
import { identityOf } from "../../../resources/auth/names.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";

/**
 * A follow stream ends without error after this time, in ms. The client resumes from its last ID.
 */
const FOLLOW_MS = 600_000;

const ORDERS: Readonly<Partial<Record<Field, AuditQuery["orderBy"]>>> = {
  [Field.EVENT_TYPE]: "type",
  [Field.RESOURCE_TYPE]: "resourceType",
  [Field.RESOURCE_ID]: "resourceId",
  [Field.CLUSTER_ID]: "cluster",
  [Field.ACTOR]: "actor",
};

/** Event types that no event has here, so that a filter would hide all events of their kind. */
const OMNI_EVENT_TYPES: readonly AuditLogEventType[] = [
  AuditLogEventType.KUBECONFIG_ISSUANCE,
  AuditLogEventType.TALOSCONFIG_ISSUANCE,
  AuditLogEventType.OIDC_AUTHENTICATION,
];

/** The request fields that belong to follow mode. */
const OF_FOLLOW = ["follow", "start_ts_ms", "from_id"];

const encoder = new TextEncoder();

/** Creates the handler. Method authorization restricts it to Auditors and Admins. */
export function auditLogHandlers(
  { authorizer, audit, clock }: {
    readonly authorizer: Authorizer;
    readonly audit: AuditLog | undefined;
    readonly clock: Clock;
  },
): ManagementHandlers {
  return {
    readAuditLog: async function* (request, call) {
      if (audit === undefined) {
        throw new CodedError(
          "failedPrecondition",
          "Cannot read the audit log: audit.enabled is false in the server configuration",
        );
      }
      const asked = toJson(ReadAuditLogRequestSchema, request, {
        useProtoFieldName: true,
      }) as object;
      const misplaced = Object.keys(asked).filter((name) =>
        OF_FOLLOW.includes(name) !== request.follow
      );
      if (misplaced.length > 0) {
        throw invalid(
          `${misplaced.join(", ")} cannot be given ${request.follow ? "with" : "without"} follow`,
        );
      }
      const query = queryOf(request);
      // A search for a leaked secret must not write that secret to the log.
      const access = {
        ...asked,
        search: request.search !== "",
        resource_id: request.resourceId !== "",
      };
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "audit_log_access",
        details: { audit_log_access: access },
      });
      const over = new AbortController();
      const signal = AbortSignal.any([call.signal, over.signal]);
      try {
        let records = searchLog(audit, query, signal);
        if (request.follow) {
          const from = { fromId: Number(request.fromId), fromMs: Number(request.startTsMs) };
          const first = await followStart(audit, from, signal);
          yield { id: BigInt(first - 1) };
          void clock.sleep(FOLLOW_MS, signal).then(() => over.abort());
          records = followLog(audit, first, signal);
        }
        for await (const { id, line } of records) {
          yield { id: BigInt(id), auditLog: encoder.encode(`${line}\n`) };
        }
      } finally {
        over.abort();
      }
    },
  };
}

function invalid(why: string): CodedError {
  return new CodedError("invalidArgument", `Cannot read the audit log: ${why}`);
}

function queryOf(request: ReadAuditLogRequest): AuditQuery {
  const { startTime, endTime, eventType, orderByField, orderByDir } = request;
  const fromMs = startTime === "" ? 0 : midnightMs("start", startTime, 0);
  const untilMs = endTime === "" ? Number.MAX_SAFE_INTEGER : midnightMs("end", endTime, 1);
  if (fromMs >= untilMs) throw invalid(`the start ${startTime} is after the end ${endTime}`);
  if (
    !(eventType in AuditLogEventType && orderByField in Field && orderByDir in AuditLogOrderByDir)
  ) {
    throw invalid("the event type or the order is unknown");
  }
  if (OMNI_EVENT_TYPES.includes(eventType)) {
    throw invalid(
      "sign-ins have the event type sign_in here, and issued credentials management_access; search for these texts",
    );
  }
  if (orderByField === Field.CLIENT_IP) {
    throw invalid("it cannot be sorted by the client's address");
  }
  const actor = request.actor.trim();
  return {
    fromMs,
    untilMs,
    type: eventType === AuditLogEventType.UNSPECIFIED
      ? ""
      : AuditLogEventType[eventType].toLowerCase(),
    resourceType: request.resourceType.trim(),
    resourceId: request.resourceId.trim(),
    cluster: request.clusterId.trim(),
    actor: actor === "" || actor === ANONYMOUS.identity ? actor : identityOf(actor),
    address: request.clientIp.trim(),
    search: request.search,
    orderBy: ORDERS[orderByField],
    isDescending: orderByDir === AuditLogOrderByDir.DESC,
  };
}

/** Returns the start of the day `daysLater` days after a date, in the server's time zone. */
function midnightMs(name: string, text: string, daysLater: number): number {
  const [year = NaN, month = NaN, day = NaN] =
    /^(\d{4})-(\d\d)-(\d\d)$/.exec(text.trim())?.slice(1).map(Number) ?? [];
  if (new Date(year, month - 1, day).getMonth() !== month - 1) {
    throw invalid(`the ${name} must be a day as YYYY-MM-DD: got "${text}"`);
  }
  return new Date(year, month - 1, day + daysLater).getTime();
}
