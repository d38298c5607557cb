// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the task results of a run and exposes them to expressions as `register` and `registers`.
 *
 * @module
 */

import type { Value, ValueMap } from "../../../lib/lang/template/values.ts";
import type { Finding } from "../finding.ts";
import { mapValues } from "../input/merge.ts";
import type { RoleOutcome } from "../modules/ansible_owed.ts";
import { hasSecret, redactAll } from "../redaction.ts";
import type { Entry } from "./outline.ts";

/** The placeholder SID for tasks with `on: keeper`. It is not a valid host name. */
export const KEEPER = "(keeper)";

/** `unknown` means that a dry run cannot predict the result. */
export type Status = "ok" | "changed" | "failed" | "timed_out" | "skipped" | "unknown";

/** The result of one task, or of one loop item, on one host. */
export interface Result {
  readonly status: Status;
  /** The fields that the module returned. */
  readonly fields?: ValueMap;
  /** The names of the fields that are secret. */
  readonly secretFields?: readonly string[];
  /** The values that the task adds to the output of its destiny, and their redacted form. */
  readonly output?: ValueMap;
  readonly redactedOutput?: ValueMap;
  readonly faults?: readonly Finding[];
  readonly notes?: readonly string[];
  readonly diff?: string;
  /** Set when a dry run cannot predict the result's fields. */
  readonly isBlind?: boolean;
  /** Set when a timeout or a cancellation ended the task. */
  readonly isStopped?: boolean;
  /** What a role reports to the journal. */
  readonly role?: RoleOutcome;
}

/** Whether a task failed or timed out. */
export function hasFailed({ status }: Result): boolean {
  return status === "failed" || status === "timed_out";
}

/** Returns the fields of a result, or their redacted form. */
export function fieldsOf(result: Result | undefined, isRedacted = false): ValueMap {
  const { fields = {}, secretFields = [] } = result ?? {};
  if (!isRedacted || secretFields.length === 0) return fields;
  return mapValues(fields, (value, name) => secretFields.includes(name) ? redactAll(value) : value);
}

/** Builds the `register` value of a task, or the combined value for all tasks of a destiny. */
export function registerOf(results: readonly Result[], fields: ValueMap = {}): ValueMap {
  return {
    ...fields,
    changed: results.some(({ status }) => status === "changed"),
    failed: results.some(hasFailed),
    timed_out: results.some(({ status }) => status === "timed_out"),
    skipped: results.every(({ status }) => status === "skipped") || fields["skipped"] === true,
  };
}

/** The task results of a run so far. */
export class Results {
  readonly #all = new Map<Entry, Map<string, Result[]>>();
  /** Caches the `registers` maps, because every host may read the results of all hosts. */
  readonly #bySid = new Map<Entry, Value>();
  readonly #redactedBySid = new Map<Entry, Value>();

  add(leaf: Entry, sid: string, result: Result): void {
    const hosts = this.#all.get(leaf) ?? new Map<string, Result[]>();
    const results = hosts.get(sid) ?? [];
    results.push(result);
    this.#all.set(leaf, hosts.set(sid, results));
    this.#invalidate(leaf);
  }

  /** Removes the results of a task that will run again. */
  forget(leaf: Entry, sid: string): void {
    this.#all.get(leaf)?.delete(sid);
    this.#invalidate(leaf);
  }

  #invalidate(leaf: Entry): void {
    for (let entry: Entry | undefined = leaf; entry; entry = entry.parent) {
      this.#bySid.delete(entry);
      this.#redactedBySid.delete(entry);
    }
  }

  /** Returns the results of tasks on one host. Results of Keeper tasks count for every host. */
  of(leaves: readonly Entry[], sid: string): Result[] {
    return leaves.flatMap((leaf) => this.#all.get(leaf)?.get(leaf.isOnKeeper ? KEEPER : sid) ?? []);
  }

  /** Whether a dry run could not predict a task's result on at least one host. */
  isBlind(leaf: Entry): boolean {
    return this.#all.get(leaf)?.values().some((results) =>
      results.some(({ status, isBlind }) => isBlind || status === "unknown")
    ) ?? false;
  }

  /** Returns `register.NAME` for a host. */
  own({ task: { action, loop }, leaves }: Entry, sid: string, isRedacted = false): Value {
    const results = this.of(leaves, sid);
    if (loop !== undefined) {
      return results.map((each) => registerOf([each], fieldsOf(each, isRedacted)));
    }
    if (action.kind !== "apply") return registerOf(results, fieldsOf(results[0], isRedacted));
    const defaults = [...action.destiny?.output ?? []].flatMap(([name, field]) =>
      field.default === undefined
        ? []
        : [[name, isRedacted && field.isSecret ? redactAll(field.default) : field.default]]
    );
    return registerOf(
      results,
      Object.fromEntries([
        ...defaults,
        ...results.flatMap(({ output = {}, redactedOutput = output }) =>
          Object.entries(isRedacted ? redactedOutput : output)
        ),
      ]),
    );
  }

  /** Returns `registers.NAME`: the results by SID, for the hosts that did not skip the task. */
  bySid(entry: Entry, isRedacted = false): Value {
    if (entry.isOnKeeper) return this.own(entry, KEEPER, isRedacted);
    const cache = isRedacted ? this.#redactedBySid : this.#bySid;
    const known = cache.get(entry);
    if (known !== undefined) return known;
    const made = Object.fromEntries(
      this.#sidsOf(entry).map((sid) => [sid, this.own(entry, sid, isRedacted)]),
    );
    // Without secrets both forms are one object, which every host can compare at once.
    const plain = isRedacted ? this.bySid(entry) : made;
    const map = hasSecret(plain, made) ? made : plain;
    cache.set(entry, map);
    return map;
  }

  /** Returns `register.NAME` for state changes: the result of the last host that ran the task. */
  last(entry: Entry, isRedacted = false): Value {
    return this.own(entry, this.#sidsOf(entry).at(-1) ?? KEEPER, isRedacted);
  }

  #sidsOf({ leaves }: Entry): string[] {
    const done = leaves.flatMap((leaf) => [...this.#all.get(leaf) ?? []])
      .filter(([, results]) =>
        results.some(({ status, fields }) => status !== "skipped" || fields !== undefined)
      );
    return [...new Set(done.map(([sid]) => sid))].sort();
  }
}
