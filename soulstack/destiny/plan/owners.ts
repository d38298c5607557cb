// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds tasks that undo each other, because each owns the same thing on one host. A scenario may
 * still change a thing in stages: set a maintenance page, do its work, and set the page back.
 *
 * @module
 */

import { dirname } from "node:path/posix";
import { isDeepStrictEqual } from "node:util";
import type { Findings } from "../finding.ts";
import type { Claim } from "../modules/claims.ts";
import { chainOf, type Entry } from "./outline.ts";

/** A claim of one iteration of a task. */
interface Owner<Kind = Claim["kind"]> {
  readonly claim: Claim & { readonly kind: Kind };
  readonly entry: Entry;
  readonly position: number;
  readonly host: string;
}

/** Owners by host and subject. */
type Table<Kind> = Map<string, Owner<Kind>>;

const KEYS_ADVICE = "list all keys of the user in one task";

/** Collects the claims of a run's tasks in their order, and reports the conflicts. */
export class Owners {
  readonly #findings: Findings;
  readonly #hasPurge: boolean;
  readonly #reported = new Set<Entry>();
  #position = 0;
  /** Replaceable content is kept for two tasks only, since it can be large. */
  #recent: [current: Table<"content">, previous: Table<"content">] = [new Map(), new Map()];
  readonly #contents: Table<"content"> = new Map();
  /** The last exclusive owner of a user's keys, or else the tasks that have added keys. */
  readonly #keys = new Map<string, Owner<"keys">[]>();
  readonly #paths: Table<"path"> = new Map();
  readonly #purges: Table<"purge"> = new Map();

  constructor(leaves: readonly Entry[], findings: Findings) {
    this.#findings = findings;
    this.#hasPurge = leaves.some(({ task: { action } }) =>
      action.kind === "module" && action.params.has("purge")
    );
  }

  /** Must be called before each task, also one without claims. */
  nextTask(): void {
    this.#position++;
    this.#recent = [new Map(), this.#recent[0]];
  }

  /** Adds a claim of a task that runs on `host` for the host `sid`. */
  add(claim: Claim, entry: Entry, sid: string, host: string): void {
    const [key, at] = [`${host} ${claim.subject}`, { entry, host, position: this.#position }];
    if (claim.kind === "removal") {
      for (const table of [this.#contents, this.#paths, this.#purges]) table.delete(key);
      return;
    }
    // These tasks are meant to follow or to revert another one.
    if (entry.cleanup || entry.onfail.length + entry.onchanges.length > 0) return;
    if (claim.kind === "content") this.#addContent(key, sid, { ...at, claim });
    else if (claim.kind === "keys") this.#addKeys(key, { ...at, claim });
    else if (claim.kind === "purge") this.#addPurge(key, { ...at, claim });
    else if (this.#hasPurge && !this.#paths.get(key)?.claim.isEdit) {
      this.#paths.set(key, { ...at, claim });
    }
  }

  /** Reports the paths that are left at the end of the run in a directory that is purged. */
  finish(): void {
    for (const owner of this.#paths.values()) {
      const { host, entry, claim: { subject, isEdit } } = owner;
      for (let above = dirname(subject); above !== "/"; above = dirname(above)) {
        const purge = this.#purges.get(`${host} ${above}`);
        if (purge === undefined) continue;
        const [{ names }, name] = [purge.claim, subject.slice(above.length + 1)];
        // A working directory may be emptied and filled again, unless a task reacts to that.
        if (names.length === 0 && !purge.entry.task.register && !entry.task.register) continue;
        if (!isEdit && names.some((each) => each === name || each.startsWith(`${name}/`))) continue;
        this.#report(owner, purge, 'move it out of the purged directory, or remove "purge"');
      }
    }
  }

  #addContent(key: string, sid: string, owner: Owner<"content">): void {
    const { claim: { isReplaceable, content }, entry, host } = owner;
    // In a rolling update, the hosts use a file of their delegate in turn.
    const isInTurn = sid !== host && chainOf(entry).some(({ task }) => task.serial);
    const [[table, previous], own] = isReplaceable || isInTurn
      ? [this.#recent, `${sid} ${key}`]
      : [[this.#contents] as const, key];
    const other = table.get(own) ?? previous?.get(own);
    table.set(own, owner);
    if (other === undefined || isDeepStrictEqual(other.claim.content, content)) return;
    const advice = isReplaceable
      ? 'merge them, or let "when" select one'
      : 'give each block its own "marker", or both the same to replace the block';
    this.#report(owner, other, advice);
  }

  #addKeys(key: string, owner: Owner<"keys">): void {
    const [{ keys, isExclusive }, earlier] = [owner.claim, this.#keys.get(key) ?? []];
    const [first] = earlier;
    if (!isExclusive) {
      if (!first?.claim.isExclusive) this.#keys.set(key, earlier).get(key)?.push(owner);
      else if (!keys.isSubsetOf(first.claim.keys)) this.#report(owner, first, KEYS_ADVICE);
      return;
    }
    const other = earlier.find(({ claim, position }) => {
      const [keepsAll, addsNone] = [claim.keys.isSubsetOf(keys), keys.isSubsetOf(claim.keys)];
      // A rotation installs the old and the new key, tests the new one, and drops the old one.
      const isRotation = addsNone && owner.position > position + 1;
      return !isRotation && !(keepsAll && (addsNone || !claim.isExclusive));
    });
    if (other !== undefined) this.#report(owner, other, KEYS_ADVICE);
    this.#keys.set(key, [owner]);
  }

  #addPurge(key: string, owner: Owner<"purge">): void {
    const other = this.#purges.get(key);
    this.#purges.set(key, owner);
    const [before, after] = [new Set(other?.claim.names), new Set(owner.claim.names)];
    if (other && before.size > 0 && after.size > 0 && !isDeepStrictEqual(before, after)) {
      this.#report(owner, other, "fill the directory in one task");
    }
  }

  #report({ claim, entry, host }: Owner, other: Owner, advice: string): void {
    if (this.#reported.has(entry)) return;
    this.#reported.add(entry);
    const { name, node: { place: { file, line } } } = other.entry.task;
    const who = entry === other.entry
      ? "Two iterations of this task"
      : `This task and "${name}" (${file}:${line})`;
    const isUnlogged = [entry, other.entry].some(({ task: { action } }) =>
      action.kind === "module" && action.isUnlogged
    );
    const subject = isUnlogged ? 'something that "no_log" hides' : claim.subject;
    this.#findings.error(
      entry.task.node.place,
      "owner_conflict",
      `${who} would undo each other on ${host}, because both own ${subject}: ${advice}`,
    );
  }
}
