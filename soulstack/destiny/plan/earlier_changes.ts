// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows open work the changes of the run that left it open. Otherwise a condition such as
 * `register.conf[i].changed` would skip the work, because the source does not change again.
 *
 * @module
 */

import { isList, type Value } from "../../../lib/lang/template/values.ts";
import { extend, type Scope, valueIn } from "../expression/scope.ts";
import { Findings } from "../finding.ts";
import { fieldOf, mapOf } from "../value.ts";
import { recognizeAll } from "./fingerprint.ts";
import type { EarlierChange } from "./journal_entry.ts";
import type { Entry } from "./outline.ts";
import { registerOf } from "./results.ts";
import type { View } from "./view.ts";

/** Combines the changes of one register on one host. */
export function mergeChanges(changes: readonly EarlierChange[]): EarlierChange[] {
  return [...Map.groupBy(changes, ({ register, sid }) => `${register} ${sid}`).values()].flatMap(
    (group) =>
      group.find(({ items }) => items === undefined) ?? group.slice(0, 1).map((first) => ({
        ...first,
        items: [...new Set(group.flatMap(({ items = [] }) => items))],
      })),
  );
}

/** Returns the register of a source on a host, as if the change had happened in this run. */
function registerWith(
  view: View,
  source: Entry,
  sid: string,
  { items }: EarlierChange,
  isRedacted: boolean,
): Value {
  const own = view.results.own(source, sid, isRedacted);
  const mark = (value: Value) => ({ ...mapOf(value), changed: true, skipped: false });
  if (!isList(own)) return mark(own);
  // A loop that this run has skipped has no results.
  const turns = new Findings().attempt(() => view.listIterations(source, sid)) ?? [];
  const identities = turns.flatMap(({ item }) => item?.() ?? []);
  const { found } = recognizeAll(items ?? [], identities);
  return identities.map((identity, index) => {
    const value = own[index] ?? registerOf([]);
    return items === undefined || found.has(identity) ? mark(value) : value;
  });
}

/** Returns a function that adds changes to the registers of a scope on a host. */
export function withEarlierChanges(
  view: View,
  registers: Entry["registers"],
  changes: readonly EarlierChange[],
): (scope: Scope, sid: string) => Scope {
  const byName = Map.groupBy(changes, ({ register }) => register);
  const [plain, redacted] = [new Map<EarlierChange, Value>(), new Map<EarlierChange, Value>()];
  const bySid = (source: Entry, sid: string, isRedacted: boolean) =>
    Object.fromEntries((byName.get(source.task.register ?? "") ?? []).map((change) => {
      const made = isRedacted ? redacted : plain;
      const value = made.get(change) ??
        registerWith(view, source, change.sid ?? sid, change, isRedacted);
      made.set(change, value);
      return [source.isOnKeeper ? sid : change.sid ?? sid, value];
    }));
  return (scope, sid) => {
    const patch = (variable: string) => (keys?: readonly string[], isRedacted = false) =>
      Object.fromEntries(
        Object.entries(mapOf(valueIn(scope, variable, keys, isRedacted))).map(([name, value]) => {
          const source = registers.get(name);
          if (source === undefined) return [name, value];
          return variable === "register" || source.isOnKeeper
            ? [name, fieldOf(bySid(source, sid, isRedacted), sid) ?? value]
            : [name, { ...mapOf(value), ...bySid(source, sid, isRedacted) }];
        }),
      );
    return extend(scope, {
      register: patch("register"),
      ..."registers" in scope.values && { registers: patch("registers") },
    });
  };
}
