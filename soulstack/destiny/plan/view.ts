// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a task applies to a host, and builds the variables that the task's expressions
 * see on that host.
 *
 * @module
 */

import { isList, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cell, renderCell, renderCells } from "../expression/cell.ts";
import { evaluateCondition, type Expression } from "../expression/expression.ts";
import type { Read } from "../expression/parse.ts";
import { bindItems, type BoundItem, redactCell, redactCells } from "../expression/redact_cell.ts";
import { bindSecret, extend, lazyMap, type Scope, valueIn } from "../expression/scope.ts";
import { Findings, sourceError, suggest } from "../finding.ts";
import { checkInput } from "../input/check.ts";
import { redactInput } from "../input/redact_input.ts";
import { MAX_TASKS } from "../source/tasks.ts";
import { fieldOf, mapOf, textsOf } from "../value.ts";
import { type Identified, identifyValues, type Identity } from "./fingerprint.ts";
import { chainBelow, chainOf, type Entry } from "./outline.ts";
import { lazyCells, type Plan, resolveVaultScope, withFileVars } from "./plan.ts";
import { Results } from "./results.ts";

/** One execution of a task: the only one, or the iteration for one loop item. */
export interface Iteration {
  readonly scope: Scope;
  /** The index or key of the loop item. */
  readonly label?: string;
  /** Identifies the loop item by its key in a map, or else by its value. */
  readonly item?: () => Identity;
  /** The host that runs the task in place of the current one. */
  readonly delegate?: string;
}

/** In a scenario, expressions that cover all hosts see each register as a map keyed by SID. */
export function overHosts(scope: Scope): Scope {
  const register = scope.values["registers"];
  return register === undefined ? scope : extend(scope, { register });
}

/** Whether the conditions or the covens of a task may read a result, also through `vars`. */
function dependsOnResults({ task: { when, where, on } }: Entry): boolean {
  return typeof on === "object" && on.kind !== "constant" ||
    [when, where].some((each) =>
      each?.parsed.reads.some(({ path: [name] }) => /^(?:registers?|vars)$/.test(name))
    );
}

/** An item of a task with `no_log` may hold undeclared secrets, so only its name identifies it. */
function identitiesOf(
  { task: { action } }: Entry,
  items: readonly BoundItem[],
  { secrets }: Scope,
): Identity[] {
  const isUnlogged = action.kind === "module" && action.isUnlogged;
  const publicPartOf = (item: Value) => isUnlogged ? fieldOf(item, "name") ?? null : item;
  return identifyValues(
    items.map(({ key, value, index, item }) =>
      typeof key === "string"
        ? { value: key, redacted: index(undefined, true) }
        : { value: publicPartOf(value), redacted: publicPartOf(item(undefined, true)) }
    ),
    secrets,
  );
}

type ScopeAdjustment = (scope: Scope, sid: string) => Scope;

/** A plan together with the results so far. */
export class View {
  readonly results = new Results();
  readonly #insides = new Map<Entry, Map<string, Scope>>();
  readonly #firsts = new Map<Entry, string | undefined>();
  readonly #adjustments = new Map<Entry, Map<string, ScopeAdjustment[]>>();

  /** `isAssumed` marks the `when` conditions that count as true without being evaluated. */
  constructor(public plan: Plan, readonly isAssumed = (_: Expression) => false) {}

  /** Switches to the hosts of another plan that has the same tasks. */
  adoptHosts({ members, sids, scopeOf }: Plan): void {
    this.plan = { ...this.plan, members, sids, scopeOf };
    this.#insides.clear();
  }

  /** Changes the variables that a task and the tasks inside it see on a host. */
  adjustScope(entry: Entry, sid: string, adjust: ScopeAdjustment): void {
    const bySid = this.#adjustments.get(entry) ?? new Map<string, ScopeAdjustment[]>();
    this.#adjustments.set(entry, bySid.set(sid, [...bySid.get(sid) ?? [], adjust]));
    this.#insides.clear();
  }

  /** Returns the input of an `apply`, with null for the fields that cannot be rendered yet. */
  knownInputOf(entry: Entry, sid: string): Identified<ValueMap> {
    const { action } = entry.task;
    const [value, redacted]: [Record<string, Value>, Record<string, Value>] = [{}, {}];
    if (action.kind !== "apply") return { value, redacted };
    for (const [name, cell] of action.input) {
      [value[name], redacted[name]] = new Findings().attempt((): [Value, Value] => {
        const scope = overHosts(this.#scopeOf(entry, sid));
        const rendered = renderCell(cell, scope);
        return [rendered, redactCell(cell, scope, rendered)];
      }) ?? [null, null];
    }
    return {
      value,
      redacted: redactInput(action.destiny?.input ?? new Map(), value, value, redacted),
    };
  }

  /** Identifies all items of a loop, whatever its conditions. */
  identifyItems(entry: Entry, sid: string): Identity[] {
    const [{ loop }, scope] = [entry.task, this.#scopeOf(entry, sid)];
    return loop ? identitiesOf(entry, bindItems(loop.items, overHosts(scope)), scope) : [];
  }

  /** Whether `run_once` has chosen another host for a task. */
  runsElsewhere(entry: Entry, sid: string): boolean {
    return chainOf(entry).some((each) => (this.#firsts.get(each) ?? sid) !== sid);
  }

  /**
   * Whether the tags, conditions and host selection of a task and its ancestors select a host. The
   * block `entered` has selected it already.
   */
  isFor(entry: Entry, sid: string, entered?: Entry): boolean {
    return !this.plan.deselected.has(entry) &&
      chainBelow(entered, entry).every((each) =>
        this.#admits(each, sid) && (!each.task.runsOnce || this.#firstOf(each) === sid)
      );
  }

  /** Whether a host may get a task, by the conditions that depend on no result. Ignores tags. */
  mayBeFor(entry: Entry, sid: string): boolean {
    return chainOf(entry).every((each) =>
      (each.parent?.reads.length ?? 0) > 0 && each.registers !== this.plan.registers ||
      new Findings().attempt(() =>
          each.reads.length > 0 && dependsOnResults(each)
            ? each.task.on === "keeper" || each.task.on?.kind !== "constant" ||
              this.#hasCovens(each.task.on, this.topOf(sid))
            : this.#admits(each, sid)
        ) !== false
    );
  }

  /** Whether a task does not apply to a host, regardless of the results that the task reads. */
  isRuledOut(entry: Entry, sid: string): boolean {
    const { parent, task: { when, where, vars } } = entry;
    if (parent !== undefined && !this.isFor(parent, sid)) return true;
    const isFree = ({ path: [name, key] }: Read) =>
      !name.startsWith("register") && !(name === "vars" && (!key || vars.has(key)));
    return [when, where].every((each) => each?.parsed.reads.every(isFree) ?? true) &&
      !this.isFor(entry, sid);
  }

  /** Returns the iterations of a task on a host: one for each loop item and each delegate. */
  listIterations(entry: Entry, sid: string): Iteration[] {
    const { delegator } = entry;
    const cell = delegator?.task.delegateTo;
    const items = this.listAllItems(entry, sid).filter(({ scope }) =>
      evaluateCondition(entry.task.loop?.when, scope)
    );
    if (delegator === undefined || cell === undefined) return items;
    return items.flatMap((item) =>
      this.#findDelegates(cell, delegator === entry ? item.scope : this.#scopeOf(delegator, sid))
        .map((delegate) => ({ ...item, delegate }))
    );
  }

  #findDelegates(cell: Cell, scope: Scope): string[] {
    const { members } = this.plan;
    const names = textsOf(renderCell(cell, scope));
    const sids = (names.length > 0 ? names : [""]).flatMap((text) => {
      const name = text.trim().toLowerCase();
      const found = members.filter(({ sid, covens }) =>
        sid.toLowerCase() === name || covens.includes(name)
      );
      if (found.length > 0) return found.map(({ sid }) => sid);
      const known = new Set(members.flatMap(({ sid, covens }) => [...covens, sid]));
      throw sourceError(
        cell.node.place,
        "delegate_unknown",
        `Cannot delegate to "${text}", which is no host or coven of this run: ${
          suggest(name, known)
        }`,
      );
    });
    return [...new Set(sids)];
  }

  /** Returns an iteration for each loop item, whatever its conditions. */
  listAllItems(entry: Entry, sid: string): Iteration[] {
    const [{ loop }, scope] = [entry.task, this.#scopeOf(entry, sid)];
    if (loop === undefined) return [{ scope }];
    const items = bindItems(loop.items, overHosts(scope));
    if (items.length > MAX_TASKS) {
      throw sourceError(
        loop.items.node.place,
        "limit_exceeded",
        `A loop may have at most ${MAX_TASKS} items: it has ${items.length}`,
      );
    }
    let identities: Identity[] | undefined;
    return items.map(({ key, index, item }, position) => ({
      item: () => (identities ??= identitiesOf(entry, items, scope))[position] as Identity,
      label: String(key),
      scope: this.#scopeOf(entry, sid, {
        [loop.as]: item,
        ...loop.indexAs && { [loop.indexAs]: index },
      }),
    }));
  }

  /** Returns the variables of top-level tasks on a host, including the registers. */
  topOf(sid: string): Scope {
    const { registers, what, scopeOf } = this.plan;
    const scope = extend(scopeOf(sid), {
      register: viewOf(registers, (each, isRedacted) => this.results.own(each, sid, isRedacted)),
    });
    return "scenario" in what
      ? extend(scope, {
        registers: viewOf(registers, (each, isRedacted) => this.results.bySid(each, isRedacted)),
      })
      : scope;
  }

  #firstOf(entry: Entry): string | undefined {
    if (!this.#firsts.has(entry)) {
      const { parent } = entry;
      this.#firsts.set(
        entry,
        this.plan.sids.find((sid) =>
          (!parent || this.isFor(parent, sid)) && this.#admits(entry, sid)
        ),
      );
    }
    return this.#firsts.get(entry);
  }

  #admits(entry: Entry, sid: string): boolean {
    const { when: written, where, on } = entry.task;
    const when = written && !this.isAssumed(written) ? written : undefined;
    if (!when && !where && !on) return true;
    const scope = this.#scopeOf(entry, sid);
    // A `when` that reads no host data is evaluated before hosts are selected; any other `when`
    // only for the selected hosts.
    const isEarly = !when?.parsed.reads.some(({ path }) =>
      /^(registers?|soulprint)$/.test(path[0])
    );
    if (isEarly && !evaluateCondition(when, scope)) return false;
    if (typeof on === "object" && !this.#hasCovens(on, scope)) return false;
    return evaluateCondition(where, scope) && (isEarly || evaluateCondition(when, scope));
  }

  #hasCovens(on: Cell, scope: Scope): boolean {
    const covens = textsOf(renderCell(on, scope));
    if (covens.includes(String(fieldOf(valueIn(scope, "incarnation"), "name")))) {
      throw sourceError(
        on.node.place,
        "on_incarnation_name",
        'The name of the incarnation is not a coven: omit "on" to run on all its hosts',
      );
    }
    const carried = fieldOf(fieldOf(valueIn(scope, "soulprint"), "self"), "covens") ?? [];
    return covens.every((coven) => isList(carried) && carried.includes(coven));
  }

  #scopeOf(entry: Entry, sid: string, item: Scope["values"] = {}): Scope {
    const outer = (this.#adjustments.get(entry)?.get(sid) ?? []).reduce(
      (scope, adjust) => adjust(scope, sid),
      extend(this.#around(entry, sid), item),
    );
    const { vars } = entry.task;
    if (vars.size === 0) return outer;
    const own = lazyCells(vars, () => outer);
    return extend(outer, {
      vars: (keys, isRedacted) => ({
        ...mapOf(valueIn(
          outer,
          "vars",
          keys?.filter((key) => !vars.has(key)),
          isRedacted,
        )),
        ...own(keys, isRedacted),
      }),
    });
  }

  /**
   * Returns the variables that a task inherits from its enclosing block or destiny. A destiny sees
   * only its input and one host.
   */
  #around({ parent, registers }: Entry, sid: string): Scope {
    if (parent === undefined) return this.topOf(sid);
    const scopes = this.#insides.get(parent) ?? new Map<string, Scope>();
    let scope = scopes.get(sid);
    if (scope !== undefined) return scope;
    scope = this.#scopeOf(parent, sid);
    const { action, node: { place } } = parent.task;
    if (action.kind === "apply" && action.destiny !== undefined) {
      const [{ input: contract }, outer] = [action.destiny, overHosts(scope)];
      const given = renderCells(action.input, outer);
      const input = checkInput(contract, given, { scope, place, origin: "made" });
      const redacted = redactInput(contract, input, given, redactCells(action.input, outer, given));
      const values = {
        input: bindSecret(input, () => redacted),
        soulprint: valueIn(scope, "soulprint", ["self"]),
        register: viewOf(registers, (each, isRedacted) => this.results.own(each, sid, isRedacted)),
      };
      // The default scope of a destiny must not widen the scope of the service.
      const name = String(fieldOf(valueIn(scope, "incarnation"), "name"));
      const own = resolveVaultScope(action.destiny.vaultScope ?? [], name);
      const vaultScope = [...scope.vaultScope ?? [], ...own];
      scope = withFileVars(action.destiny, { ...scope, values, vaultScope });
    }
    this.#insides.set(parent, scopes.set(sid, scope));
    return scope;
  }
}

/** Exposes registers to expressions as a lazy map. */
export function viewOf(
  registers: Entry["registers"],
  read: (entry: Entry, isRedacted?: boolean) => ValueMap[string],
): ReturnType<typeof lazyMap> {
  return lazyMap(() => registers.keys(), (name, isRedacted) => {
    const entry = registers.get(name);
    return entry && read(entry, isRedacted);
  });
}
