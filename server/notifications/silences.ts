// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores silences, and deletes those that have ended. @module */

import { randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../base/errors.ts";
import { parseMachineId } from "../../base/ids.ts";
import { refOf, type ResourceType } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { listResources, putResource, removeResource, type StateView } from "../../cosi/typed.ts";
import {
  type NotificationSilenceSpec,
  NotificationSilenceSpecSchema,
  type SilenceRequest,
} from "../../proto/gen/batuta/notification_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { NotificationSilence } from "../../resources/notifications/notification_silence.ts";
import { NotificationTarget } from "../../resources/notifications/notification_target.ts";
import { check, eventsOf, lineOf, quoted } from "./settings.ts";

const MAX_SILENCES = 100;
const MAX_SECONDS = 366 * 86_400;

/** The silences that have not ended, the first to end first. */
export function currentSilences(state: StateView, nowMs: number): NotificationSilenceSpec[] {
  return listResources(state, NotificationSilence).map(({ spec }) => spec)
    .filter(({ endsMs }) => endsMs > nowMs).sort((a, b) => a.endsMs - b.endsMs);
}

/** Validates and stores a silence. Throws `invalidArgument` with the violated rule. */
export async function addSilence(
  state: StateCore,
  { silence = create(NotificationSilenceSpecSchema), seconds }: SilenceRequest,
  createdBy: string,
  nowMs: number,
): Promise<NotificationSilenceSpec> {
  const existing = (noun: string, type: ResourceType, text: string): string => {
    const id = text.trim();
    check(
      id === "" || state.peek(refOf(type, id)) !== undefined,
      `there is no ${noun} ${quoted(id)}`,
    );
    return id;
  };
  const machine = silence.machine.trim() && parseMachineId(silence.machine.trim());
  check(machine !== undefined, `the machine must be a UUID: got ${quoted(silence.machine)}`);
  check(seconds > 0 && seconds <= MAX_SECONDS, `it must last from 1s to 366 days: got ${seconds}s`);
  const spec = create(NotificationSilenceSpecSchema, {
    id: randomBytes(4).toString("hex"),
    target: existing("notification target", NotificationTarget, silence.target),
    cluster: existing("cluster", Cluster, silence.cluster),
    machine,
    events: eventsOf(silence.events),
    comment: lineOf("comment", silence.comment),
    createdBy,
    endsMs: nowMs + 1000 * seconds,
  });
  check(
    currentSilences(state, nowMs).length < MAX_SILENCES,
    `the limit is ${MAX_SILENCES} silences`,
  );
  await removeSilences(state, ({ endsMs }) => endsMs <= nowMs);
  await putResource(state, NotificationSilence, { id: spec.id, spec });
  return spec;
}

/** Ends a silence now. Throws `notFound`. */
export async function endSilence(state: StateCore, id: string): Promise<void> {
  if (await removeSilences(state, (silence) => silence.id === id) > 0) return;
  throw new CodedError(
    "notFound",
    `There is no silence ${quoted(id)}; see "batuta ctl notification list --silences"`,
  );
}

/** Deletes the matching silences, and returns their number. */
export async function removeSilences(
  state: StateCore,
  matches: (silence: NotificationSilenceSpec) => boolean,
): Promise<number> {
  const some = listResources(state, NotificationSilence).filter(({ spec }) => matches(spec));
  for (const { metadata } of some) await removeResource(state, NotificationSilence, metadata.id);
  return some.length;
}
