// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the findings of a scan with the alerts that a target has received, and decides which
 * alerts to send. It has no I/O and no clock.
 *
 * The planner keeps in memory only how long each finding has been present or absent. A restart
 * therefore delays alerts, but never repeats or loses an alert of a lasting problem.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  NotificationAlertSpecSchema,
  type NotificationSettings,
  type NotificationSilenceSpec,
} from "../../../proto/gen/batuta/notification_pb.ts";
import {
  DEFAULT_DELAY_SECONDS,
  definitionOf,
  type EventDefinition,
  UPGRADE_OUTCOMES,
} from "../../../resources/notifications/events.ts";
import { acceptsEvent } from "../../../resources/notifications/settings.ts";
import {
  type Alert,
  alertOf,
  type Finding,
  fingerprintOf,
  hasAny,
  type Observation,
  plainLine,
} from "./findings.ts";
import { isSilenced, selectorTest } from "./routing.ts";

/** The inputs of one plan. */
export interface PlanFacts {
  readonly observation: Observation;
  readonly settings: NotificationSettings;
  /** Earlier occurrences are not reported. */
  readonly sinceMs: number;
  /** The current silences that apply to the target. */
  readonly silences: readonly NotificationSilenceSpec[];
  /** The alerts as they were last reported, by key. */
  readonly reported: ReadonlyMap<string, Alert>;
  /** Since when all machines are observed; `Infinity` while they reconnect after a server start. */
  readonly observedMs: number;
  /** Since when the controllers have checked every resource after the start; `Infinity` before. */
  readonly resyncedMs: number;
}

/** The result of one plan. */
export interface AlertPlan {
  readonly send: Alert[];
  /** Alerts that are recorded without a message, because they are silenced or not routed. */
  readonly record: Alert[];
}

/** The history of one problem finding. */
interface Tracked {
  finding: Finding;
  readonly sinceMs: number;
  seenMs: number;
  isFiring: boolean;
}

/** The changes of one kind of event. */
interface Changes extends AlertPlan {
  /** Further changes are about to become due. */
  isIncomplete: boolean;
}

/**
 * Alerts that start within this time share one message. The machines of a site that loses its
 * connection are detected over about a minute.
 *
 * @limit Server
 */
const GROUP_WAIT_MS = 90_000;
/** A new machine reports its host name within this time. */
const MAX_OCCURRENCE_DELAY_MS = 30_000;
/** A write becomes visible a little later than its timestamp says. */
const MIN_OCCURRENCE_DELAY_MS = 1_000;

/** Plans the alerts of one target. */
export class AlertPlanner {
  readonly #problems = new Map<string, Map<string, Tracked>>();
  readonly #dueSinceMs = new Map<EventDefinition["kind"], number>();

  /** Call it after every scan. It repeats its result until the alerts are recorded. */
  plan(facts: PlanFacts): AlertPlan {
    const routed = route(facts);
    const plan: AlertPlan = { send: [], record: [] };
    for (const kind of ["problem", "notice", "occurrence"] as const) {
      const isOwn = ({ event }: { readonly event: string }) => definitionOf(event).kind === kind;
      const findings = new Map([...routed].filter(([, [first]]) => first && isOwn(first)));
      const reported = new Map([...facts.reported].filter(([, each]) => isOwn(each)));
      const own = { ...facts, reported };
      const changes = kind === "problem"
        ? this.#planProblems(findings, own)
        : (kind === "notice" ? planNotices : planOccurrences)(findings, own);
      for (const alert of changes.record) plan.record.push(alert);
      if (!this.#isDue(kind, changes, facts)) continue;
      for (const alert of changes.send) plan.send.push(alert);
    }
    return plan;
  }

  /** Holds alerts back for a limited time while others are about to follow, to send one message. */
  #isDue(kind: EventDefinition["kind"], changes: Changes, facts: PlanFacts): boolean {
    const { nowMs } = facts.observation;
    const sinceMs = this.#dueSinceMs.get(kind) ?? nowMs;
    const isHeld = changes.send.length > 0 && changes.isIncomplete &&
      nowMs - sinceMs < Math.min(GROUP_WAIT_MS, delayMsOf(facts) * 0.75);
    if (isHeld) this.#dueSinceMs.set(kind, sinceMs);
    else this.#dueSinceMs.delete(kind);
    return !isHeld;
  }

  #planProblems(findings: ReadonlyMap<string, readonly Finding[]>, facts: PlanFacts): Changes {
    const { observation, reported, silences, observedMs } = facts;
    const { nowMs } = observation;
    const changes: Changes = { send: [], record: [], isIncomplete: false };
    if (observedMs === Infinity) return changes;
    for (const key of new Set([...findings.keys(), ...this.#problems.keys(), ...reported.keys()])) {
      const tracked = this.#problems.get(key) ?? new Map<string, Tracked>();
      const last = reported.get(key);
      const isMuted = (finding: Finding): boolean =>
        isSilenced(silences, finding) && !mayInclude(last, finding);
      if (track(tracked, findings.get(key) ?? [], nowMs, delayMsOf(facts), isMuted)) {
        changes.isIncomplete = true;
      }
      if (tracked.size > 0) this.#problems.set(key, tracked);
      else this.#problems.delete(key);
      if (last !== undefined && isUnconfirmed(last, facts)) continue;
      const all = [...tracked.values()].filter(({ isFiring }) => isFiring);
      if (last && all.length < last.count && !mayHaveEnded(last, facts)) continue;
      // A new silence alone is no change: the message would suggest that a subject has recovered.
      if (last && last.fingerprint === fingerprintOf(all.map(({ finding }) => finding))) continue;
      const firing = all.filter(({ finding }) => !isSilenced(silences, finding));
      const subjects = firing.map(({ finding }) => finding);
      if (hasAny(subjects)) {
        if (last?.fingerprint === fingerprintOf(subjects)) continue;
        const sinceMs = firing.reduce((least, each) => Math.min(least, each.sinceMs), nowMs);
        const alert = alertOf(subjects, observation, last?.startsMs ?? sinceMs);
        // Alertmanager identifies an alert by its labels.
        changes.send.push({ ...alert, labels: last?.labels ?? alert.labels });
      } else if (last !== undefined) {
        const recent = Array.from(tracked.values(), ({ finding }) => finding);
        if (isStillOpen(last, [...recent, ...findings.get(key) ?? []], silences)) continue;
        changes.send.push({ ...last, status: "resolved", endsMs: nowMs });
      }
    }
    return changes;
  }
}

/**
 * The findings for a target, by key. A finding that is not routed to it counts as expected where it
 * must still keep a reported alert open, or advance the cursor of an occurrence.
 */
function route({ observation, settings, reported }: PlanFacts): Map<string, readonly Finding[]> {
  const isSelected = selectorTest(settings, observation);
  const routed = new Map<string, readonly Finding[]>();
  for (const [key, findings] of observation.findings) {
    const own = findings.flatMap((finding) => {
      const isWanted = isTracked(settings, finding.event);
      if (isWanted && isSelected(finding)) return finding;
      const isNeeded = definitionOf(finding.event).kind === "occurrence"
        ? isWanted
        : reported.has(key);
      return isNeeded ? { ...finding, isExpected: true } : [];
    });
    if (own.length > 0) routed.set(key, own);
  }
  return routed;
}

/** An alert does not list all of its subjects if there are many. */
function mayInclude(alert: Alert | undefined, finding: Finding): boolean {
  if (alert === undefined) return false;
  if (alert.count > alert.subjects.length) return true;
  const wanted = plainLine(finding.id);
  return alert.subjects.some(({ id }) => id === wanted);
}

/** A silenced or expected finding keeps an alert open only if the alert may have included it. */
function isStillOpen(
  alert: Alert,
  findings: readonly Finding[],
  silences: PlanFacts["silences"],
): boolean {
  return findings.some((finding) =>
    mayInclude(alert, finding) || !finding.isExpected && !isSilenced(silences, finding)
  );
}

/** The findings of an alert from before this start need the delay to appear and to fire again. */
function isUnconfirmed({ startsMs }: Alert, facts: PlanFacts, sinceMs = facts.observedMs): boolean {
  const delayMs = Math.max(delayMsOf(facts), 1000 * DEFAULT_DELAY_SECONDS);
  return startsMs < facts.observedMs && facts.observation.nowMs < sinceMs + delayMs;
}

/** A finding from before this start is also absent while its controller has not yet come to it. */
function mayHaveEnded(alert: Alert, facts: PlanFacts): boolean {
  return !isUnconfirmed(alert, facts, Math.max(facts.observedMs, facts.resyncedMs));
}

function delayMsOf({ settings }: PlanFacts): number {
  return 1000 * (settings.delaySeconds ?? 0);
}

/** The start of an upgrade is also needed to report its end. */
function isTracked(settings: NotificationSettings, event: string): boolean {
  return acceptsEvent(settings, event) ||
    event === "UpgradeStarted" && UPGRADE_OUTCOMES.some((each) => acceptsEvent(settings, each));
}

/**
 * A finding fires once it has been present for the delay without a gap, and keeps firing until it
 * has been absent for the delay. Returns whether any finding is within one of these delays.
 *
 * @param isMuted A muted finding ends at once, so that it is not reported when the muting ends.
 */
function track(
  tracked: Map<string, Tracked>,
  findings: readonly Finding[],
  nowMs: number,
  delayMs: number,
  isMuted: (finding: Finding) => boolean,
): boolean {
  const seen = new Set<Tracked>();
  for (const finding of findings) {
    const entry = tracked.get(finding.id) ??
      { finding, sinceMs: nowMs, seenMs: nowMs, isFiring: false };
    if (finding.isExpected && (!entry.isFiring || isMuted(finding))) continue;
    if (!finding.isExpected) entry.finding = finding;
    entry.seenMs = nowMs;
    entry.isFiring ||= nowMs - entry.sinceMs >= delayMs;
    tracked.set(finding.id, entry);
    seen.add(entry);
  }
  let isChanging = false;
  for (const [id, entry] of tracked) {
    if (seen.has(entry)) isChanging ||= !entry.isFiring;
    else if (entry.isFiring && nowMs - entry.seenMs < delayMs && !isMuted(entry.finding)) {
      isChanging = true;
    } else tracked.delete(id);
  }
  return isChanging;
}

function planNotices(findings: ReadonlyMap<string, readonly Finding[]>, facts: PlanFacts): Changes {
  const { observation, settings, reported, silences } = facts;
  const changes: Changes = { send: [], record: [], isIncomplete: false };
  const listOf = (finding: Finding): Alert[] =>
    acceptsEvent(settings, finding.event) && !isSilenced(silences, finding)
      ? changes.send
      : changes.record;
  for (const [key, all] of findings) {
    const own = all.filter(({ isExpected }) => !isExpected);
    if (!hasAny(own) || reported.get(key)?.fingerprint === fingerprintOf(own)) continue;
    listOf(own[0]).push(alertOf(own, observation, observation.nowMs));
  }
  for (const [key, last] of reported) {
    if (findings.has(key)) continue;
    const outcome = observation.outcomeOf(last);
    if (outcome !== undefined) {
      listOf(outcome).push({ ...alertOf([outcome], observation, observation.nowMs), key });
    } else if (mayHaveEnded(last, facts)) {
      changes.record.push({ ...last, status: "resolved" });
    }
  }
  return changes;
}

function planOccurrences(
  findings: ReadonlyMap<string, readonly Finding[]>,
  facts: PlanFacts,
): Changes {
  const { observation, reported, silences, sinceMs } = facts;
  const { nowMs } = observation;
  const changes: Changes = { send: [], record: [], isIncomplete: false };
  const dueMs = nowMs -
    Math.max(MIN_OCCURRENCE_DELAY_MS, Math.min(MAX_OCCURRENCE_DELAY_MS, delayMsOf(facts)));
  for (const [key, all] of findings) {
    const afterMs = Math.max(sinceMs, reported.get(key)?.cursorMs ?? 0);
    const recent = all.filter(({ atMs = 0 }) => atMs > afterMs && atMs <= nowMs);
    const due = recent.filter(({ atMs = 0 }) => atMs <= dueMs);
    if (due.length < recent.length) changes.isIncomplete = true;
    if (!hasAny(due)) continue;
    const cursorMs = due.reduce((most, { atMs = 0 }) => Math.max(most, atMs), 0);
    const shown = due.filter((finding) => !finding.isExpected && !isSilenced(silences, finding));
    if (hasAny(shown)) changes.send.push({ ...alertOf(shown, observation, cursorMs), cursorMs });
    else {
      const { event } = due[0];
      const alert = create(NotificationAlertSpecSchema, { key, event, status: "event", cursorMs });
      changes.record.push(alert);
    }
  }
  return changes;
}
