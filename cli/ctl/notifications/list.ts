// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints the targets, the current problems or the silences. @module */

import { create } from "@bufbuild/protobuf";
import {
  NotificationAlertSpecSchema,
  type NotificationProblem,
  NotificationSettingsSchema,
  type NotificationSilenceSpec,
  type NotificationTargetInfo,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { definitionOf } from "../../../resources/notifications/events.ts";
import { deliveryStateOf } from "../../../resources/notifications/notifications.ts";
import type { ConnectOptions } from "../connect.ts";
import { printRows, timeOf } from "../output/rows.ts";
import { withNotifications } from "./notification.ts";
import type { Format } from "../output/formats.ts";

interface ListOptions extends ConnectOptions {
  readonly output: Format;
  readonly problems?: boolean;
  readonly silences?: boolean;
}

function targetRow(info: NotificationTargetInfo) {
  const { name, settings = create(NotificationSettingsSchema), destination, status, queued } = info;
  return {
    name,
    type: settings.type,
    destination,
    recipients: settings.chat || settings.to.join(","),
    selector: settings.selector,
    severity: settings.severity,
    events: settings.events.join(","),
    delay: `${settings.delaySeconds}s`,
    delaySeconds: settings.delaySeconds ?? 0,
    status: deliveryStateOf(info),
    queued,
    dropped: status?.dropped ?? 0,
    delivered: timeOf(status?.deliveredMs ?? 0),
    failed: timeOf(status?.failedMs ?? 0),
    error: status?.error ?? "",
  };
}

function problemRow(problem: NotificationProblem) {
  const { key, event, cluster, group, count, subjects } = problem.alert ??
    create(NotificationAlertSpecSchema);
  return {
    key,
    event,
    severity: definitionOf(event).severity,
    cluster,
    group,
    count,
    silenced: problem.isSilenced,
    notified: problem.targets.join(","),
    subjects: subjects.map(({ name }) => name).join(","),
    message: subjects[0]?.message ?? "",
  };
}

function silenceRow(silence: NotificationSilenceSpec) {
  const { id, target, cluster, machine, events, endsMs, createdBy, comment } = silence;
  const ends = timeOf(endsMs);
  return {
    id,
    target,
    cluster,
    machine,
    events: events.join(","),
    ends,
    author: createdBy,
    comment,
  };
}

/** Lists the targets, or what the options select. */
export async function runList(options: ListOptions): Promise<void> {
  const { output, problems = false } = options;
  const reply = await withNotifications(options, (client) => client.list({ problems }));
  if (problems) {
    const empty = "There are no problems.";
    printRows(reply.problems.map(problemRow), output, {
      key: "key",
      wide: ["key", "message"],
      empty,
    });
    const more = reply.problemCount - reply.problems.length;
    if (more > 0) console.error(`${more} less urgent problems are not listed.`);
  } else if (options.silences) {
    const empty = "There are no silences.";
    printRows(reply.silences.map(silenceRow), output, { key: "id", wide: ["author"], empty });
  } else {
    printRows(reply.targets.map(targetRow), output, {
      key: "name",
      wide: ["recipients", "selector", "severity", "events", "delay", "dropped"],
      dataOnly: ["delaySeconds"],
      empty: 'There are no notification targets; add one with "batuta ctl notification create".',
    });
  }
}
