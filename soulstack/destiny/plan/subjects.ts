// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the subject of a task: the path, unit or command that it acts on. Subjects are rendered
 * without task results, so that they are known before a run and stay the same throughout it. A subject
 * is identified by its redacted form, and shown with secrets masked.
 *
 * @module
 */

import { isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cell, type Cells, renderCell, renderCells } from "../expression/cell.ts";
import { redactCell, redactCells } from "../expression/redact_cell.ts";
import type { Scope } from "../expression/scope.ts";
import { Findings } from "../finding.ts";
import { maskCommand } from "../mask.ts";
import { memoize } from "../memoize.ts";
import { mapValues } from "../input/merge.ts";
import { hasSecret, partOf } from "../redaction.ts";
import { mapOf, showValue, textsOf } from "../value.ts";
import { shortHash } from "./fingerprint.ts";
import { type Subject, WHOLE_RUN } from "./journal_entry.ts";
import type { Entry } from "./outline.ts";
import type { Plan } from "./plan.ts";
import { KEEPER } from "./results.ts";
import { withoutTraits } from "./role_params.ts";
import { appliesRole, moduleOf } from "./task_effects.ts";
import { View } from "./view.ts";

/** The subjects of one task, by the label of the loop item, or else by an empty string. */
export type ItemSubjects = ReadonlyMap<string, Subject>;

const COMMAND_KEYS = ["cmd", "args", "env", "cwd", "chdir", "user", "stdin"];
/** The first of these groups that a task has names its subject. */
const NAMING_KEYS = [["path", "dest", "name", "tasks_from"], ["url"], ["port"]];
const READS_RUN = /\bregisters?[.[]|\bnow\(/;
const MAX_TEXT_LENGTH = 120;
const MAX_CACHED_TEXTS = 10_000;

/** The parameters that name the subject of a task. */
interface Naming {
  readonly cells: Cells;
  readonly written: string;
  /** Set if the subject is the same on all hosts, or cannot be rendered. */
  readonly fixed?: Subject;
}

function selectNaming<T>(params: Iterable<readonly [string, T]>): Map<string, T> {
  const all = new Map(params);
  const keys = all.has("cmd")
    ? COMMAND_KEYS
    : NAMING_KEYS.find((group) => group.some((key) => all.has(key)));
  return new Map([...all].filter(([key]) => keys?.includes(key) ?? true));
}

/** Whether a value outside a destiny and a loop is the same on all hosts. */
function isSameEverywhere(cell: Cell): boolean {
  if (cell.kind === "list") return cell.items.every(isSameEverywhere);
  if (cell.kind === "map") return cell.entries.values().every(isSameEverywhere);
  const parts = cell.kind === "text" ? cell.parts : [];
  return parts.flatMap((part) => typeof part === "string" ? [] : part.parsed.reads)
    .every(({ path: [name] }) => name === "input" || name === "state");
}

function wordsOf(value: Value | undefined): string[] {
  return value === undefined ? [] : textsOf(value).map((e) => /\s/.test(e) ? JSON.stringify(e) : e);
}

/** Shows a command with the variables that it mentions, or a module with its path or name. */
function textOf(module: string, params: ValueMap): string {
  const { cmd, args, env } = params;
  if (cmd === undefined) {
    return [module, ...NAMING_KEYS.flat().flatMap((key) => wordsOf(params[key]))].join(" ");
  }
  const command = [...textsOf(cmd), ...wordsOf(args)].join(" ");
  const variables = Object.entries(mapOf(env))
    .filter(([name]) => command.includes(`$${name}`) || command.includes(`\${${name}`))
    .map(([name, value]) => `${name}=${wordsOf(value)}`);
  return [...variables, command].join(" ");
}

/** The adapter for Ansible's modules has their parameters in `args`. */
function selectCall(leaf: Entry, values: ValueMap): [module: string, params: ValueMap] {
  const { args = null, module } = values;
  if (!isMap(args) || typeof module !== "string") return [moduleOf(leaf), values];
  return [
    `${module} ${wordsOf(args["state"])}`,
    Object.fromEntries(selectNaming(Object.entries(args))),
  ];
}

function shorten(text: string): string {
  const line = text.replace(/[\s\p{Cc}]+/gu, " ").trim();
  return (line.length > MAX_TEXT_LENGTH ? `${line.slice(0, MAX_TEXT_LENGTH)}…` : line)
    .toWellFormed();
}

function replaceWord(text: string, word: string, placeholder: string): string {
  return text.replaceAll(word, (_, at: number) => {
    const neighbors = text.charAt(at - 1) + text.charAt(at + word.length);
    return /[a-z0-9]/i.test(neighbors) ? word : placeholder;
  });
}

/** Returns the single values that a scenario sets in the state, such as a release, by field. */
function listStateValues({ what, scopeOf }: Plan): [string, string][] {
  return ("scenario" in what ? what.scenario.stateChanges : []).flatMap(({ change }) => {
    const cell = change.kind === "set" ? change.value : undefined;
    if (change.kind !== "set" || cell?.kind !== "text") return [];
    if (!/\binput\b/.test(cell.node.written)) return [];
    const value = new Findings().attempt(() => renderCell(cell, scopeOf(KEEPER)));
    return value && typeof value !== "object" ? [[change.field, String(value)]] : [];
  });
}

export class Subjects {
  readonly #run: View;
  #view: View;
  #stateValues: readonly [string, string][] | undefined;
  readonly #namings = new Map<Entry, Naming>();
  readonly #byOwner = memoize(Infinity, () => new Map<Entry, ItemSubjects>());
  readonly #hash = memoize(MAX_CACHED_TEXTS, shortHash);
  readonly #show = memoize(MAX_CACHED_TEXTS, (text) => shorten(maskCommand(text)));

  /** With `isFormer`, the hashes are those of 0.7.0 and earlier. */
  constructor(run: View, readonly isFormer = false) {
    [this.#run, this.#view] = [run, new View(run.plan)];
  }

  /** Returns the subjects of all loop items of a task, whatever its conditions. */
  of(leaf: Entry, owner: string): ItemSubjects {
    const known = this.#byOwner(owner);
    const subjects = known.get(leaf) ?? new Map(this.#render(leaf, owner, Infinity));
    known.set(leaf, subjects);
    return subjects;
  }

  /** Returns the distinct subjects of tasks, or of the first `maxItems` items of each. */
  list(leaves: readonly Entry[], owner: string, maxItems = Infinity): Subject[] {
    const all = leaves.flatMap((leaf) => this.#render(leaf, owner, maxItems));
    return [...new Map(all.map(([, subject]) => [subject.hash, subject])).values()];
  }

  /** Returns the hash of the source text that names the subject of a task. */
  writtenOf(leaf: Entry): string {
    return this.#namingOf(leaf).written;
  }

  #render(leaf: Entry, owner: string, maxItems: number): [string, Subject][] {
    const named = this.#renderNamed(leaf, owner, maxItems);
    if (!appliesRole(leaf)) return named;
    const [sid, byLabel] = [this.#hostOf(leaf, owner), new Map(named)];
    const items = new Findings().attempt(() =>
      this.#view.listAllItems(leaf, sid).slice(0, maxItems)
    );
    return (items ?? [{ label: "", scope: undefined }]).flatMap(({ label = "", scope }) => {
      const subject = byLabel.get(label) ?? byLabel.get("");
      return subject ? [[label, this.#withVariables(subject, leaf, scope, sid)]] : [];
    });
  }

  /** The variables of a role may name what it acts on. Those that results decide count as written. */
  #withVariables(
    subject: Subject,
    { task: { action } }: Entry,
    scope: Scope | undefined,
    sid: string,
  ): Subject {
    const cell = action.kind === "module" && !action.isUnlogged
      ? action.params.get("vars")
      : undefined;
    const isKnown = cell && scope && !READS_RUN.test(showValue(cell.node.value));
    const vars = isKnown && new Findings().attempt(() => {
      const all = renderCell(cell, scope);
      const redacted = this.isFormer
        ? this.#view.plan.secrets.maskValue(all)
        : redactCell(cell, scope, all);
      return mapValues(withoutTraits(mapOf(all), cell, scope), (_, name) => partOf(redacted, name));
    });
    const identity = this.#identityOf(vars || {}, sid);
    const hash = this.#hash(subject.hash + identity);
    const generic = this.#hash(
      (subject.generic ?? subject.hash) + this.#withoutStateValues(identity),
    );
    return { ...subject, hash, base: subject.hash, ...generic !== hash && { generic } };
  }

  /** Without the host's name, the same work has one ID on all hosts. */
  #identityOf(redacted: Value, sid: string): string {
    const text = showValue(redacted);
    return replaceWord(this.isFormer ? this.#view.plan.secrets.mask(text) : text, sid, "\0");
  }

  #withoutStateValues(identity: string): string {
    return (this.#stateValues ??= listStateValues(this.#view.plan))
      .reduce((text, [field, value]) => replaceWord(text, value, `\0${field}`), identity);
  }

  #renderNamed(leaf: Entry, owner: string, maxItems: number): [string, Subject][] {
    const { cells, written, fixed } = this.#namingOf(leaf);
    if (fixed) return [["", fixed]];
    // A task may have added hosts to the run.
    if (this.#view.plan !== this.#run.plan) this.#view = new View(this.#run.plan);
    const sid = leaf.isOnKeeper ? KEEPER : this.#hostOf(leaf, owner);
    return new Findings().attempt(() =>
      this.#view.listAllItems(leaf, sid).slice(0, maxItems).map((
        { label = "", scope },
      ): [string, Subject] => [label, this.#make(leaf, { cells, written }, scope, sid)])
    ) ?? [["", { text: moduleOf(leaf), hash: written, written, isPartial: true }]];
  }

  #hostOf(leaf: Entry, owner: string): string {
    if (owner !== WHOLE_RUN && owner !== KEEPER) return owner;
    return this.#view.plan.members.find(({ sid }) => this.#view.mayBeFor(leaf, sid))?.sid ?? KEEPER;
  }

  #namingOf(leaf: Entry): Naming {
    const naming = this.#namings.get(leaf) ?? this.#readNaming(leaf);
    this.#namings.set(leaf, naming);
    return naming;
  }

  #readNaming(leaf: Entry): Naming {
    const { action, name, loop } = leaf.task;
    const cells = selectNaming(action.kind === "module" ? action.params : []);
    const source = Object.fromEntries([...cells].map(([key, { node }]) => [key, node.value]));
    const isLoggedRole = appliesRole(leaf) && action.kind === "module" && !action.isUnlogged;
    const vars = isLoggedRole ? [action.params.get("vars")?.node.value ?? null] : [];
    const written = shortHash(showValue([moduleOf(leaf), cells.size > 0 ? source : name, ...vars]));
    const isConstant = cells.values().every(({ kind }) => kind === "constant");
    const isUnlogged = action.kind === "module" && action.isUnlogged;
    const dependsOnRun = !isConstant &&
      READS_RUN.test(showValue([source, loop?.items.node.value ?? null]));
    if (isUnlogged || dependsOnRun || cells.size === 0) {
      const fixed = { text: moduleOf(leaf) || action.kind, hash: written, written };
      return { cells, written, fixed: isConstant ? fixed : { ...fixed, isPartial: true } };
    }
    const { registers, scopeOf } = this.#view.plan;
    const isOfRun = leaf.registers === registers && !loop && cells.values().every(isSameEverywhere);
    const fixed = isConstant || isOfRun
      ? new Findings().attempt(() => this.#make(leaf, { cells, written }, scopeOf(KEEPER), KEEPER))
      : undefined;
    return { cells, written, ...fixed && { fixed } };
  }

  #make(leaf: Entry, { cells, written }: Naming, scope: Scope, sid: string): Subject {
    const { secrets } = this.#view.plan;
    const rendered = renderCells(cells, scope);
    const masked = mapOf(secrets.maskValue(rendered));
    const [module, params] = selectCall(
      leaf,
      this.isFormer ? masked : redactCells(cells, scope, rendered),
    );
    const fields = Object.keys(params).sort().map((key) => [key, params[key] ?? null]);
    const identity = this.#identityOf([module, fields], sid);
    const generic = this.#withoutStateValues(identity);
    return {
      text: this.#show(secrets.mask(textOf(...selectCall(leaf, masked)))),
      hash: this.#hash(identity),
      written,
      ...generic !== identity && { generic: this.#hash(generic) },
      ...hasSecret(selectCall(leaf, rendered), [module, params]) && { isPartial: true },
    };
  }
}
