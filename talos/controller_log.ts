// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the failing controllers in Talos's `controller-runtime` log. Talos has no resource for them.
 *
 * A controller that returns an error is started again after a back-off of up to 90 seconds. Talos
 * logs each start and each failure, but no success.
 *
 * @module
 */

import { stripVTControlCharacters } from "node:util";

/** A controller that has failed. Its error is left out, because it may quote a secret. */
export interface ControllerFailure {
  readonly name: string;
  /** It has recovered once the machine's clock passes this time. Infinite during a back-off. */
  readonly untilMs: number;
}

const EVENT = /^(\S+) [A-Z]+ controller (starting|failed) \{.{0,80}?"controller": "([\w.]{1,80})"/;

/** Errors that an outage of another host, or the restart of an API server, explains. */
const REMOTE_ERROR =
  /\bdial (?:tcp|udp)|connection (?:refused|reset)|i\/o timeout|handshake timeout|deadline exceeded|\bEOF\b|code = Unavailable|etcdserver:|apiserver not ready|unable to handle the request/;

/** Some controllers retry or wait for up to 15 seconds before they fail. */
const SHORT_RUN_MS = 30_000;

interface History {
  startedMs: number;
  /** How long each of its latest runs lasted, as long as all were short. */
  runsMs: number[];
  isInBackOff: boolean;
}

/** The controllers that wait for a restart, or have failed repeatedly and may be about to fail again. */
export function findControllerFailures(lines: readonly string[]): ControllerFailure[] {
  const histories = new Map<string, History>();
  for (const line of lines) {
    const [, time = "", event, name] = EVENT.exec(stripVTControlCharacters(line.slice(0, 400))) ??
      [];
    if (name === undefined) continue;
    const atMs = Date.parse(time);
    const { startedMs = NaN, runsMs = [] } = histories.get(name) ?? {};
    if (event === "starting") histories.set(name, { startedMs: atMs, runsMs, isInBackOff: false });
    else if (REMOTE_ERROR.test(line)) histories.delete(name);
    else {
      const runMs = atMs - startedMs;
      const runs = runMs < SHORT_RUN_MS ? [...runsMs.slice(-1), runMs] : [];
      histories.set(name, { startedMs, runsMs: runs, isInBackOff: true });
    }
  }
  return [...histories].flatMap(([name, { startedMs, runsMs, isInBackOff }]) => {
    if (isInBackOff) return { name, untilMs: Infinity };
    return runsMs.length === 0 ? [] : { name, untilMs: startedMs + 1.5 * Math.max(...runsMs) };
  });
}
