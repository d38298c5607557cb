// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates audit events for the changes that clients make to resources. @module */

import { fromBinary, toJson } from "@bufbuild/protobuf";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { AccessPolicy as Policy } from "../../resources/auth/access_policy.ts";
import { satisfies } from "../../resources/auth/roles.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { NotificationSilence } from "../../resources/notifications/notifications.ts";
import { permissionsOf } from "../../resources/permissions.ts";
import { auditedSettingsOf } from "./audited_settings.ts";
import type { Authorizer } from "./authorizer.ts";

/** Larger specs, such as the icons of providers, are left out. */
const MAX_SPEC_BYTES = 16_384;

/** Only Admins read these types, but they have no credentials. */
const AUDITED_ADMIN_TYPES: readonly ResourceType[] = [
  Policy,
  NotificationSilence,
  TokenExchangeRule,
];

function specOf(type: ResourceType, { protoSpec }: ResourceDraft): unknown {
  // An Auditor has Reader permissions, so the log must not contain specs that only Operators may
  // read. A join token's secret is its ID, which the log replaces.
  const { read, hasSecretId } = permissionsOf(type);
  const isOpen = type.access !== "hidden" && (hasSecretId || satisfies("Reader", read));
  if (!(isOpen || AUDITED_ADMIN_TYPES.includes(type)) || protoSpec.length > MAX_SPEC_BYTES) {
    return undefined;
  }
  try {
    return toJson(type.schema, fromBinary(type.schema, protoSpec), { useProtoFieldName: true });
  } catch {
    // Some protobuf values have no JSON form, such as a time after the year 9999.
    return undefined;
  }
}

/** Creates the part of a policy that records changes. */
export function createChangeRecords(
  authorizer: Authorizer,
  types: readonly ResourceType[],
  state: StateView,
): NonNullable<AccessPolicy["record"]> {
  const declared = new Map(types.map((type) => [type.type, type]));
  return (verb, ref, caller, draft) => {
    const type = declared.get(ref.type);
    // Ephemeral resources are heartbeats and are not audited.
    if (!authorizer.isAudited || type?.ephemeral) return undefined;
    const resource = draft ?? state.peek(ref);
    const metadata = resource?.metadata;
    const settings = resource && auditedSettingsOf(resource);
    const cluster = metadata && authorizer.clusterOf(metadata);
    const name = (type?.display.displayType ?? "resource").replace(/(?<=[a-z])(?=[A-Z])/g, "_")
      .toLowerCase();
    // An update of the phase starts a deletion too.
    const startsDeletion = verb === "update" && draft?.metadata.phase === "tearingDown" &&
      state.peek(ref)?.metadata.phase === "running";
    return () =>
      authorizer.audit(caller, authorizer.principalOf(caller), {
        type: startsDeletion ? "teardown" : verb,
        resourceType: ref.type,
        resourceId: ref.id,
        cluster,
        details: {
          ...settings,
          [name]: {
            ...settings?.[name],
            labels: metadata?.labels,
            spec: type && draft && specOf(type, draft),
          },
        },
      });
  };
}
