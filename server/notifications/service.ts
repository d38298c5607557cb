// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service for notifications. Only Admins may call it. @module */

import type { Clock } from "../../base/clock.ts";
import type { ResourceType } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import {
  NotificationService,
  type NotificationSilenceSpec,
} from "../../proto/gen/batuta/notification_pb.ts";
import { definitionOf, urgencyOf } from "../../resources/notifications/events.ts";
import { NotificationSilence } from "../../resources/notifications/notification_silence.ts";
import { NotificationTarget } from "../../resources/notifications/notification_target.ts";
import { type CallContext, implementService, type Service } from "../../rpc/grpc/service.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { alertOf, hasAny, type Observation } from "./findings.ts";
import { type ActiveTarget, type Notifier, type Scan, withAction } from "./notifier.ts";
import { isSilenced } from "./routing.ts";
import { destinationOf } from "./send/delivery.ts";
import { addSilence, currentSilences, endSilence } from "./silences.ts";

export interface NotificationServiceOptions {
  readonly notifier: Notifier;
  readonly scan: Scan;
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
}

const MAX_PROBLEMS = 200;
const MAX_SUBJECTS = 5;

type AuditType = "create" | "update" | "destroy";

/** Creates the service. Only `Add` returns a credential: a signing secret that it generated. */
export function createNotificationService(
  { notifier, scan, state, authorizer, clock }: NotificationServiceOptions,
): Service {
  const audit = (call: CallContext, type: AuditType, of: ResourceType, id: string, details = {}) =>
    authorizer.audit(call, authorizer.principalOf(call), {
      type,
      resourceType: of.type,
      resourceId: id,
      details: { notification: details },
    });
  return implementService(NotificationService, {
    add: async (request, call) => {
      const added = await notifier.add(request);
      const { type, selector, severity, events, to, chat } = added.settings;
      const details = {
        type,
        destination: destinationOf(added),
        selector,
        severity,
        events,
        to,
        chat,
      };
      audit(
        call,
        added.isReplaced ? "update" : "create",
        NotificationTarget,
        request.name,
        details,
      );
      return { secret: added.isSecretNew ? added.credentials.secret : "" };
    },
    list: async ({ problems }) => {
      const observation = problems ? await scan(Infinity) : undefined;
      const silences = currentSilences(state, clock.nowMs());
      return {
        targets: notifier.targets.map(infoOf),
        silences,
        ...observation && listProblems(observation, notifier.targets, silences),
      };
    },
    test: async ({ name }) => {
      await notifier.test(name);
      return {};
    },
    remove: async ({ name }, call) => {
      await notifier.remove(name);
      audit(call, "destroy", NotificationTarget, name);
      return {};
    },
    silence: async (request, call) => {
      const { identity } = authorizer.principalOf(call);
      const silence = await withAction(
        "Cannot add the silence",
        () => addSilence(state, request, identity, clock.nowMs()),
      );
      const { id, target, cluster, machine, events, comment } = silence;
      const details = { target, cluster, machine, events, comment, seconds: request.seconds };
      audit(call, "create", NotificationSilence, id, details);
      return silence;
    },
    endSilence: async (request, call) => {
      const id = request.id.trim().toLowerCase();
      await endSilence(state, id);
      audit(call, "destroy", NotificationSilence, id);
      return {};
    },
  });
}

function infoOf(target: ActiveTarget) {
  const { name, settings, outbox: { status, size, isFull } } = target;
  return { name, settings, destination: destinationOf(target), status, queued: size, isFull };
}

/** The problems as they are now, without the delay of any target. */
function listProblems(
  observation: Observation,
  targets: readonly ActiveTarget[],
  silences: readonly NotificationSilenceSpec[],
) {
  const general = silences.filter(({ target }) => target === "");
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
      isSilenced: findings.every((finding) => isSilenced(general, finding)),
      targets: receivers.map(({ name }) => name),
    };
  });
  return { problems, problemCount: all.length };
}
