// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders every task that depends on no result before anything is sent to a host, so that a typo
 * does not stop a run halfway. Also computes the state that a successful run stores.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { extend, type Scope, valueIn } from "../expression/scope.ts";
import { Findings, findingsOf, SourceError, sourceError, type SourcePosition } from "../finding.ts";
import { CONVERGE } from "../input/stored.ts";
import { findModuleRefusal } from "../modules/ansible_actions.ts";
import { ANSIBLE } from "../modules/ansible_states.ts";
import { claimsOf } from "../modules/claims.ts";
import { Secrets } from "../secrets.ts";
import { NEEDS_ACTION } from "../source/ansible_calls.ts";
import { SENT_AS } from "../source/module_task.ts";
import { fieldsOf } from "../source/state_changes.ts";
import { changeState } from "../state/change.ts";
import { createIterationLimit } from "../state/paths.ts";
import { listSecretsOfState } from "../state/secret_paths.ts";
import { refreshFrom, traceChange, type Traced, traceInput } from "../input/references.ts";
import { mapOf, textsOf } from "../value.ts";
import { type Entry, mayChangeHosts, mayMakeSecrets } from "./outline.ts";
import { Owners } from "./owners.ts";
import type { Plan } from "./plan.ts";
import { renderTask } from "./render.ts";
import { renderParams } from "./rendered_params.ts";
import { KEEPER } from "./results.ts";
import { serialOf } from "./serial.ts";
import { type Iteration, View, viewOf } from "./view.ts";

/** @throws SourceError with every error that can be found before the run starts. */
export function preflight(plan: Plan): void {
  const [view, findings] = [new View(plan), new Findings()];
  const owners = new Owners(plan.leaves, findings);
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
    owners.nextTask();
    const { task, reads, onchanges, onfail } = entry;
    if (task.action.kind === "assert" && onchanges.length + onfail.length > 0) continue;
    if (reads.length === 0) attempt(() => preflightTask(entry, view, owners));
    else if (readsOnlyInParams(entry)) preflightKnownParams(entry, view, owners, findings);
  }
  owners.finish();
  areSecretsDue = plan.leaves.some(mayMakeSecrets);
  if (!plan.isPartial) attempt(() => preflightState(view, end < 0));
  findings.throwErrors();
}

function* iterationsOf(entry: Entry, view: View): Generator<Iteration & { sid: string }> {
  for (const sid of entry.isOnKeeper ? [KEEPER] : view.plan.sids) {
    if (!view.isFor(entry, sid)) continue;
    for (const iteration of view.listIterations(entry, sid)) yield { ...iteration, sid };
  }
}

/** A task that may not run, or whose failure may be tolerated, is left to the agent. */
function refuseActionPlugin(
  entry: Entry,
  plan: Plan,
  { module, args }: Readonly<Record<string, unknown>>,
): void {
  const { task: { node }, onchanges, onfail } = entry;
  const mayNotRun = plan.deselected.has(entry) || onchanges.length + onfail.length > 0;
  if (mayNotRun || node.get("failed_when")) return;
  const refusal = findModuleRefusal(String(module), Object(args));
  if (refusal) throw sourceError(node.place, NEEDS_ACTION, refusal);
}

function preflightTask(entry: Entry, view: View, owners: Owners): void {
  for (const { sid, scope, delegate } of iterationsOf(entry, view)) {
    const ofHost = delegate ? view.plan.scopeOf(delegate) : scope;
    const placement = { plan: view.plan, entry, sid: delegate ?? sid };
    const { module = "", params = {} } = renderTask(entry.task, scope, ofHost, placement) ?? {};
    if (module === ANSIBLE) refuseActionPlugin(entry, view.plan, params);
    for (const claim of claimsOf(module, params)) owners.add(claim, entry, sid, delegate ?? sid);
  }
}

function mayReadResults(node: Node | undefined): boolean {
  return textsOf(node?.value ?? null).some((text) => /\bregisters?\b/.test(text));
}

/** Whether the hosts, the iterations and the variables of a task are known before the run. */
function readsOnlyInParams({ parent, task: { node }, onchanges, onfail }: Entry): boolean {
  return !parent?.reads.length && onchanges.length + onfail.length === 0 &&
    !["when", "where", "on", "loop", "vars", "delegate_to"].some((key) =>
      mayReadResults(node.get(key))
    );
}

/**
 * Checks the parameters that read no result. The content of a file or block that does is compared
 * as it is written. Other errors are left to the run, which may never reach the task.
 */
function preflightKnownParams(entry: Entry, view: View, owners: Owners, findings: Findings): void {
  const { action } = entry.task;
  if (action.kind !== "module") return;
  const unknown = new Map([...action.params].filter(([, { node }]) => mayReadResults(node)));
  const params = new Map([...action.params].filter(([name]) => !unknown.has(name)));
  const written = Object.fromEntries([...unknown].map(([name, { node }]) => [name, node.value]));
  const isSubjectKnown = unknown.keys().every((name) =>
    ["content", "block", "vars"].includes(name)
  );
  const module = SENT_AS.get(action.module) ?? action.module;
  if (unknown.has("onlyif") || unknown.has("unless")) return;
  new Findings().attempt(() => {
    for (const { sid, scope, delegate } of iterationsOf(entry, view)) {
      const given = { ...renderParams({ ...action, params }, scope, findings), ...written };
      for (const claim of isSubjectKnown ? claimsOf(module, given) : []) {
        owners.add(claim, entry, sid, delegate ?? sid);
      }
    }
  });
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
    register: viewOf(registers, (entry, isRedacted) => view.results.last(entry, isRedacted)),
  });
}

/** Returns the state after a successful run, or `undefined` for a destiny, a dry or a partial run. */
export function finalState(view: View, given: ValueMap): Traced | undefined {
  const { what, isDry, isPartial } = view.plan;
  if (!("scenario" in what) || isDry || isPartial) return undefined;
  const scope = stateScope(view);
  const input = traceInput(what.scenario.input, given, mapOf(valueIn(scope, "input")));
  const limit = createIterationLimit();
  let state: Traced = { value: what.state, references: what.references ?? [] };
  for (const { change } of what.scenario.stateChanges) {
    const after = changeState(state.value, [change], scope, limit);
    state = traceChange(state, after, (state, input) => {
      const apart = { ...scope, secrets: secretsApartFrom(scope.secrets, what.scenario.place) };
      return changeState(state, [change], extend(apart, { input }));
    }, input);
  }
  if (what.scenario.name === CONVERGE) state = refreshFrom(input, state);
  what.service.checkState(state.value);
  const changes = what.scenario.stateChanges.map(({ change }) => change);
  return { ...state, secretPaths: listSecretsOfState(changes, scope) };
}

/** Reads the same secrets, but what is derived from them is not masked in the run. */
function secretsApartFrom(secrets: Secrets, place: SourcePosition): Secrets {
  return new Secrets((path, field) =>
    field === undefined
      ? secrets.resolve(path, place)
      : { [field]: secrets.resolve(`${path}#${field}`, place) }
  );
}
