// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepEqual, doesNotMatch, ok } from "node:assert/strict";
import { revisionOf } from "../../controllers/fleet/notifications/target_status.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { isSecretName } from "../../lib/lang/secret_references.ts";
import {
  NotificationSilenceSpecSchema,
  NotificationTargetSpecSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { credentialId } from "../../resources/config/credentials.ts";
import {
  NotificationMessage,
  NotificationSilence,
  NotificationTarget,
  NotificationTargetStatus,
} from "../../resources/notifications/notifications.ts";
import { silenceOf, targetOf } from "../../resources/notifications/settings.ts";
import { notifications } from "./notifications.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("targets keep their credentials, status and outbox, and silences their end", async () => {
  const id = "a".repeat(63);
  const old = create(NotificationTargetSpecSchema, {
    settings: { type: "alertmanager", severity: "warning", delaySeconds: 90, selector: "env" },
    credentials: { url: "http://127.0.0.1:1/hidden", secret: "hidden-token" },
    sinceMs: 7,
  });
  const silence = create(NotificationSilenceSpecSchema, {
    id: "0a0b0c0d",
    cluster: "prod",
    createdBy: "admin",
    endsMs: 1_800_000_000_123,
  });
  const state = await migrateWithKills(notifications, async (state) => {
    await putResource(state, {
      ...NotificationTarget,
      access: "hidden",
      schema: NotificationTargetSpecSchema,
    }, { id, spec: old });
    await putResource(state, {
      ...NotificationSilence,
      access: "hidden",
      schema: NotificationSilenceSpecSchema,
    }, { id: silence.id, spec: silence });
    for (const target of [id, "removed"]) {
      await putResource(state, NotificationTargetStatus, { id: target, spec: { dropped: 2 } });
      await putResource(state, NotificationMessage, { id: `${target}/1`, spec: {} });
    }
  });
  const spec = peekResource(state, NotificationTarget, id)?.spec;
  ok(spec && !spec.$unknown && isSecretName(spec.tokenSecret));
  doesNotMatch(JSON.stringify(spec), /hidden/);
  deepEqual(
    targetOf(
      spec,
      (name) => peekResource(state, ConfigSecret, credentialId(spec.url, name))?.spec.value,
    ),
    { settings: old.settings, credentials: old.credentials },
  );
  deepEqual(listResources(state, NotificationSilence).map(silenceOf), [silence]);
  deepEqual(
    listResources(state, NotificationTargetStatus).map((
      { metadata, spec },
    ) => [metadata.owner, spec.dropped, spec.sinceMs]),
    [["notifications.TargetController", 2, 7]],
  );
  deepEqual(
    peekResource(state, NotificationTargetStatus, id)?.spec.revision,
    revisionOf(spec, state),
  );
  deepEqual(state.snapshot(NotificationMessage).map(({ metadata }) => metadata.id), [`${id}/1`]);
});
