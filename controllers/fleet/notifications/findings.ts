// SPDX-License-Identifier: AGPL-3.0-or-later

/** The observations from which notifications are made, and their conversion to alerts. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { INVISIBLE } from "../../../lib/base/control_characters.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import {
  type NotificationAlertSpec,
  NotificationAlertSpecSchema,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { definitionOf, type EventName } from "../../../resources/notifications/events.ts";

/** The occurrences of one event in one cluster. */
export type Alert = NotificationAlertSpec;

/** An event that holds for one subject. */
export interface Finding {
  readonly event: EventName;
  /** Empty if the subject belongs to no single cluster. */
  readonly cluster: string;
  /** Separates alerts of one event and cluster. */
  readonly group?: string;
  readonly id: string;
  readonly name: string;
  readonly message: string;
  /** A change of this value is reported; a change of the message is not. */
  readonly revision?: string;
  /** When an occurrence happened. */
  readonly atMs?: number;
  /** The condition is part of a planned change: it starts no alert, but keeps an alert open. */
  readonly isExpected?: boolean;
  /** It is expected only because a staged upgrade notifies in its place. */
  readonly isStaged?: boolean;
  /** The open problem behind it. Its message has nothing that a Reader of the resource may not see. */
  readonly problem?: { readonly ref: Ref; readonly reason: Reason };
  /** It reports the problem that `explain` leads with in its cluster. */
  readonly isCause?: boolean;
  /** The clusters whose labels route a finding that has no `cluster`. */
  readonly clusters?: readonly string[];
}

/** The findings of one scan. */
export interface Observation {
  readonly nowMs: number;
  /** By alert key. */
  readonly findings: ReadonlyMap<string, readonly Finding[]>;
  /** The labels that users gave a cluster. */
  labelsOf(cluster: string): Readonly<Record<string, string>>;
  /** The outcome of an UpgradeStarted alert that has ended. */
  outcomeOf(started: Alert): Finding | undefined;
}

const MAX_SUBJECTS = 50;
const MAX_NAME_LENGTH = 100;
const MAX_MESSAGE_LENGTH = 400;
const MAX_LABELS = 20;

/** Identifies the alert of a finding. */
export function keyOf(
  { event, cluster, group = "" }: Pick<Finding, "event" | "cluster" | "group">,
) {
  return `${event}/${cluster}/${group}`;
}

/** One line without control characters, of at most `length` characters. */
export function plainLine(text: string, length = MAX_MESSAGE_LENGTH): string {
  const line = redactParameters(text.slice(0, 4 * length)).replace(/[\s\p{Cc}]+/gu, " ")
    .replace(INVISIBLE, "").trim();
  return line.length > length ? `${line.slice(0, length - 1).toWellFormed()}…` : line;
}

/** A digest that changes when a subject is added or removed, or gets another revision. */
export function fingerprintOf(findings: readonly Finding[]): string {
  const lines = findings.map(({ id, revision = "" }) => `${id} ${revision}`).sort();
  return createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, 16);
}

/** Builds the alert for findings that share a key. */
export function alertOf(
  findings: readonly [Finding, ...Finding[]],
  { labelsOf }: Pick<Observation, "labelsOf">,
  startsMs: number,
): Alert {
  const [{ event, cluster, group = "" }] = findings;
  const labels = Object.entries(labelsOf(cluster)).slice(0, MAX_LABELS)
    .map((pair) => pair.map((text) => plainLine(text, MAX_NAME_LENGTH)));
  const first = findings.toSorted((a, b) => a.name < b.name ? -1 : Number(a.name > b.name));
  return create(NotificationAlertSpecSchema, {
    key: keyOf(findings[0]),
    event,
    status: definitionOf(event).kind === "problem" ? "firing" : "event",
    cluster,
    labels: Object.fromEntries(labels),
    group,
    count: findings.length,
    subjects: first.slice(0, MAX_SUBJECTS).map(({ id, name, message }) => ({
      id: plainLine(id),
      name: plainLine(name, MAX_NAME_LENGTH),
      message: plainLine(message),
    })),
    startsMs,
    fingerprint: fingerprintOf(findings),
    isCause: findings.some(({ isCause }) => isCause),
  });
}

/** Whether a list has an element. */
export function hasAny<T>(list: readonly T[]): list is readonly [T, ...T[]] {
  return list.length > 0;
}
