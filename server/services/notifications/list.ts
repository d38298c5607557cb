// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the targets, the silences and the current problems. @module */

import { create } from "@bufbuild/protobuf";
import {
  alertOf,
  hasAny,
  type Observation,
} from "../../../controllers/fleet/notifications/findings.ts";
import { Outbox } from "../../../controllers/fleet/notifications/outbox.ts";
import { isSilenced } from "../../../controllers/fleet/notifications/routing.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  ListNotificationsReplySchema,
  type NotificationSilenceSpec,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import { definitionOf, urgencyOf } from "../../../resources/notifications/events.ts";
import {
  NotificationSilence,
  NotificationTarget,
  NotificationTargetStatus,
} from "../../../resources/notifications/notifications.ts";
import { activeSilences, settingsOf, urlOf } from "../../../resources/notifications/settings.ts";

const MAX_PROBLEMS = 200;
const MAX_SUBJECTS = 5;

/** The reply of `List`. It has problems only if there is an observation. */
export function listNotifications(state: StateCore, nowMs: number, observation?: Observation) {
  const silences = activeSilences(listResources(state, NotificationSilence), nowMs);
  const targets = listResources(state, NotificationTarget).map(({ metadata: { id }, spec }) => {
    const [outbox, status] = [
      new Outbox(state, id),
      peekResource(state, NotificationTargetStatus, id)?.spec,
    ];
    const about = { name: id, settings: settingsOf(spec), destination: originOf(urlOf(spec)) };
    return { ...about, outbox, status, queued: outbox.size, isFull: outbox.isFull };
  });
  const problems = observation && listProblems(observation, targets, silences);
  return create(ListNotificationsReplySchema, { targets, silences, ...problems });
}

/** The problems as they are now, without the delay of any target. */
function listProblems(
  observation: Observation,
  targets: readonly { readonly name: string; readonly outbox: Outbox }[],
  silences: readonly NotificationSilenceSpec[],
) {
  const names = targets.length > 0 ? targets.map(({ name }) => name) : [""];
  const ofTargets = names.map((name) =>
    silences.filter(({ target }) => ["", name].includes(target))
  );
  const reported = targets.map(({ name, outbox }) => ({ name, alerts: outbox.reported() }));
  const all = [...observation.findings.values()]
    .map((findings) =>
      findings.filter(({ event, isExpected }) =>
        definitionOf(event).kind === "problem" && !isExpected
      )
    )
    .flatMap((findings) => hasAny(findings) ? [findings] : [])
    .sort((a, b) => urgencyOf(b[0].event) - urgencyOf(a[0].event) || b.length - a.length);
  const problems = all.slice(0, MAX_PROBLEMS).map((findings) => {
    const alert = alertOf(findings, observation, 0);
    const receivers = reported.filter(({ alerts }) => alerts.has(alert.key));
    const startsMs = receivers[0]?.alerts.get(alert.key)?.startsMs ?? 0;
    return {
      alert: { ...alert, startsMs, subjects: alert.subjects.slice(0, MAX_SUBJECTS) },
      isSilenced: findings.every((finding) => ofTargets.every((own) => isSilenced(own, finding))),
      targets: receivers.map(({ name }) => name),
    };
  });
  return { problems, problemCount: all.length };
}
