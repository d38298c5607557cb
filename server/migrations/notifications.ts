// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Release 0.2.0 stored credentials inside each notification target, and statuses without an owner.
 * The fields of its targets and silences are unknown fields of the new specs.
 *
 * @module
 */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { revisionOf } from "../../controllers/fleet/notifications/target_status.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { draftOf, peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  NotificationSilenceSpecSchema,
  NotificationTargetSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import {
  NotificationAlert,
  NotificationMessage,
  NotificationSilence,
  NotificationTarget,
  NotificationTargetStatus,
} from "../../resources/notifications/notifications.ts";
import { putCredential } from "../changes/credentials.ts";
import { configOf } from "../changes/inline_notification_target.ts";
import { type Migration, rewrite } from "./migration.ts";

const OWNER = "notifications.TargetController";

async function adoptStatus(state: StateCore, id: string, sinceMs: number): Promise<void> {
  const type = NotificationTargetStatus;
  const stored = peekResource(state, type, id);
  if (stored === undefined) await putResource(state, type, { id, spec: { sinceMs } }, OWNER);
  else if (stored.metadata.owner === "") {
    const draft = draftOf(type, stored.metadata, { spec: { ...stored.spec, sinceMs } });
    await state.update(draft, { newOwner: OWNER });
  }
}

/** An interrupted removal left a status and an outbox, which a new target must not inherit. */
async function removeOrphans(state: StateCore): Promise<void> {
  for (const type of [NotificationTargetStatus, NotificationMessage, NotificationAlert]) {
    for (const { metadata } of [...state.snapshot(type)]) {
      const target = refOf(NotificationTarget, metadata.id.split("/")[0] ?? "");
      if (metadata.owner === "" && !state.peek(target)) await state.destroy(metadata);
    }
  }
}

/** Without a revision the target would count as edited, and lose the time since which it reports. */
function addRevisions(state: StateCore): Promise<number> {
  return rewrite(state, NotificationTargetStatus, ({ metadata, spec }) => {
    const target = peekResource(state, NotificationTarget, metadata.id);
    if (spec.revision !== "" || target === undefined) return undefined;
    return { spec: { ...spec, revision: revisionOf(target.spec, state), failures: 0, retryMs: 0 } };
  });
}

/** Moves credentials to secrets. Outboxes and reported alerts stay as they are. */
export const notifications: Migration = {
  name: "notifications",
  async run(state) {
    await removeOrphans(state);
    const targets = await rewrite(
      state,
      NotificationTarget,
      async ({ metadata: { id }, spec: stored }) => {
        if (stored.type !== "") return undefined;
        const old = fromBinary(
          NotificationTargetSpecSchema,
          toBinary(NotificationTarget.schema, stored),
        );
        if (!old.settings || !old.credentials) return undefined;
        const { spec, secrets } = configOf(id, old.settings, old.credentials);
        for (const [name, value] of secrets) await putCredential(state, spec, name, value);
        await adoptStatus(state, id, old.sinceMs);
        return { spec };
      },
    );
    return targets + await addRevisions(state) +
      await rewrite(state, NotificationSilence, ({ spec: stored }) => {
        if (stored.duration + stored.until !== "") return undefined;
        const { target, cluster, machine, events, comment, createdBy, endsMs } = fromBinary(
          NotificationSilenceSpecSchema,
          toBinary(NotificationSilence.schema, stored),
        );
        const until = new Date(endsMs).toISOString();
        return {
          spec: { target, cluster, machine, events, comment, until, runAs: { name: createdBy } },
        };
      });
  },
};
