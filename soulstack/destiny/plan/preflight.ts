// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders every task that depends on no result before anything is sent to a host, so that a typo
 * does not stop a run halfway. Also computes the state that a successful run stores.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { extend, type Scope } from "../expression/scope.ts";
import { Findings, findingsOf, SourceError } from "../finding.ts";
import { fieldsOf } from "../source/state_changes.ts";
import { changeState } from "../state/change.ts";
import { mayChangeHosts, mayMakeSecrets } from "./outline.ts";
import type { Plan } from "./plan.ts";
import { renderTask } from "./render.ts";
import { KEEPER } from "./results.ts";
import { serialOf } from "./schedule.ts";
import { View, viewOf } from "./view.ts";

/** @throws SourceError with every error that can be found before the run starts. */
export function preflight(plan: Plan): void {
  const [view, findings] = [new View(plan), new Findings()];
  let areSecretsDue = false;
  const attempt = (work: () => void) =>
    findings.attempt(() => {
      try {
        work();
      } catch (error) {
        throw new SourceError(
          findingsOf(error).filter(({ code }) => !areSecretsDue || code !== "secret_missing"),
        );
      }
    });
  for (const { pacer } of plan.groups) if (pacer) attempt(() => serialOf(pacer, plan, 1));
  // The tasks from this one on depend on hosts that are not known yet.
  const end = plan.leaves.findIndex(mayChangeHosts);
  for (const entry of end < 0 ? plan.leaves : plan.leaves.slice(0, end)) {
    areSecretsDue ||= mayMakeSecrets(entry);
    const { task, reads, onchanges, onfail } = entry;
    if (reads.length > 0 || task.action.kind === "assert" && onchanges.length + onfail.length > 0) {
      continue;
    }
    attempt(() => {
      for (const sid of entry.isOnKeeper ? [KEEPER] : plan.sids) {
        if (view.isFor(entry, sid)) {
          view.listIterations(entry, sid).forEach(({ scope, delegate }) =>
            renderTask(task, scope, delegate ? plan.scopeOf(delegate) : scope)
          );
        }
      }
    });
  }
  areSecretsDue = plan.leaves.some(mayMakeSecrets);
  if (!plan.isPartial) attempt(() => preflightState(view, end < 0));
  findings.throwErrors();
}

function preflightState(view: View, areHostsKnown: boolean): void {
  const { what } = view.plan;
  if (!("scenario" in what)) return;
  // A state change that depends on host results is skipped here, and so are the changes that build
  // on it.
  const waiting = new Set<string>();
  const early = what.scenario.stateChanges.filter((step) => {
    const { change, readsRegister, readsMembers, readsState } = step;
    const fields = fieldsOf(change);
    const waits = readsRegister || readsMembers && !areHostsKnown ||
      readsState && waiting.size > 0 ||
      fields.some((field) => waiting.has(field));
    if (waits) fields.forEach((field) => waiting.add(field));
    return !waits;
  });
  const state = changeState(what.state, early.map(({ change }) => change), stateScope(view));
  what.service.checkState(state, waiting);
}

/** Returns the variables for state changes. Per-host values come from the last host by SID. */
export function stateScope(view: View): Scope {
  const { sids, registers } = view.plan;
  return extend(view.topOf(sids.at(-1) ?? KEEPER), {
    register: viewOf(registers, (entry) => view.results.last(entry)),
  });
}

/** Returns the state after a successful run, or `undefined` for a destiny, a dry or a partial run. */
export function finalState(view: View): ValueMap | undefined {
  const { what, isDry, isPartial } = view.plan;
  if (!("scenario" in what) || isDry || isPartial) return undefined;
  const state = changeState(
    what.state,
    what.scenario.stateChanges.map(({ change }) => change),
    stateScope(view),
  );
  what.service.checkState(state);
  return state;
}
