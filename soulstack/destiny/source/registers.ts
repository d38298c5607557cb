// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the task results (registers) declared so far in a task list, so that the linter can check
 * the expressions that refer to them.
 *
 * @module
 */

import type { Node } from "../document/node.ts";
import { type KnownNames, NOT_A_STRING } from "../expression/names.ts";
import type { Read } from "../expression/parse.ts";
import { type Findings, suggest } from "../finding.ts";

const VERDICTS = ["changed", "failed", "timed_out", "skipped"];
const OF_EVERY_TASK = [...VERDICTS, "ignored_error"];
const NO_TEXTS = [...VERDICTS, "exit_code"];
const UNKNOWN = "unknown_register_reference";

/** Describes a task result that has the given module fields, or any fields if they are unknown. */
export function resultWith(fields: readonly string[] | undefined): KnownNames {
  if (fields === undefined) return {};
  const names = [...OF_EVERY_TASK, ...fields];
  return {
    keys: new Map(names.map((name) => [name, NO_TEXTS.includes(name) ? NOT_A_STRING : {}])),
  };
}

/** Returns the registers, also `self`, whose exit code the expressions of one task read. */
export function listExitCodeReads(reads: readonly Read[]): string[] {
  const isRegister = ({ path }: Read) => path[0] === "register" || path[0] === "registers";
  // A whole result can reach the reader through a macro, an index, a variable or a loop item.
  const isReadIndirectly = reads.some((read) =>
    read.computedKeys?.has("exit_code") || !isRegister(read) && read.path.includes("exit_code")
  );
  return reads.filter(isRegister).flatMap(({ path: [, name, ...keys] }) =>
    name && (keys.includes("exit_code") || keys.length === 0 && isReadIndirectly) ? name : []
  );
}

/** The registers of one scenario or destiny. */
export class Registers {
  readonly #own = new Map<string, KnownNames>();
  readonly #bySid = new Map<string, KnownNames>();
  readonly #addresses = new Map<string, Node>();
  /** The commands that fail on a non-zero exit code, by register. */
  readonly #strict = new Map<string, Node>();
  readonly #findings: Findings;

  /** `register`: the results of one host. */
  readonly own: KnownNames = { keys: this.#own, code: UNKNOWN, isOfHost: true };
  /** `registers`: the results of all hosts, by SID. */
  readonly bySid: KnownNames = { keys: this.#bySid, code: UNKNOWN, isOfHost: true };

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  /** `register` with the task's own result as `self`. */
  withSelf(self: KnownNames): KnownNames {
    const get = (name: string) => name === "self" ? self : this.#own.get(name);
    return { ...this.own, keys: { get, keys: () => ["self", ...this.#own.keys()].values() } };
  }

  /** Declares the `register` or `id` of a task. */
  declare(task: Node, result: KnownNames, isOnKeeper: boolean): void {
    const address = task.get("register") ?? task.get("id");
    const name = address?.text;
    if (address === undefined || name === undefined) return;
    const first = this.#addresses.get(name)?.place;
    if (first !== undefined) {
      this.#findings.error(
        address.place,
        "duplicate_task_address",
        `"${name}" is already used at ${first.file}:${first.line}: choose another name`,
      );
    }
    this.#addresses.set(name, address);
    if (task.get("register") === undefined) return;
    if (name === "self") {
      this.#findings.error(
        address.place,
        "register_identifier_invalid",
        '"self" is the result of the current task: choose another name',
      );
    }
    const isUnlogged = task.get("no_log")?.value === true || result.isUnlogged === true;
    const own: KnownNames = task.get("loop") === undefined ? { ...result, isUnlogged } : {
      keys: new Map(),
      hint: `a loop gives a list, write register.${name}.exists(r, r.changed)`,
      isUnlogged,
    };
    this.#own.set(name, own);
    this.#bySid.set(
      name,
      isOnKeeper ? own : {
        keys: {
          get: (key) => result.keys?.get(key) === undefined ? own : undefined,
          keys: () => [].values(),
        },
        hint: `it is a map from SID, write registers.${name}[soulprint.self.sid]`,
        isUnlogged,
      },
    );
  }

  /** Parses the register names under `onchanges` or `onfail`. */
  readList(list: Node | undefined): string[] {
    if (list?.value === null || Array.isArray(list?.value) && list.items.length === 0) {
      this.#findings.error(
        list.keyPlace,
        "value_out_of_range",
        "With an empty list the task would always run: name a register, or remove the key",
      );
    }
    return (list?.items ?? []).flatMap((item) => {
      const name = item.written;
      if (this.#own.has(name)) return name;
      this.#findings.error(
        item.place,
        UNKNOWN,
        `No earlier task has "register: ${name}": ${suggest(name, this.#own.keys())}`,
      );
      return [];
    });
  }

  /** Declares a command that fails on a non-zero exit code. `reads` are those of its `output`. */
  declareStrict(task: Node, reads: readonly Read[]): void {
    const name = task.get("register")?.text;
    if (listExitCodeReads(reads).includes("self")) this.#warnOfExitCode(task);
    else if (name !== undefined) this.#strict.set(name, task);
  }

  /** Warns of each command whose exit code these expressions read, although it can only be 0. */
  checkExitCodeReads(reads: readonly Read[]): void {
    for (const name of listExitCodeReads(reads)) {
      const task = this.#strict.get(name);
      if (task !== undefined) this.#warnOfExitCode(task);
      this.#strict.delete(name);
    }
  }

  #warnOfExitCode(task: Node): void {
    const name = task.get("name")?.text ?? task.get("register")?.text ?? task.get("module")?.text;
    this.#findings.warn(
      task.place,
      "exit_code_not_accepted",
      `An expression reads the exit code of "${name}", but any code other than 0 fails that task: add "failed_when: false" to accept it, or "failed_when: register.self.exit_code != 0" to confirm the failure`,
    );
  }

  /** Returns the registers that expressions read. A computed name counts as all registers. */
  namedBy(reads: readonly Read[]): string[] {
    return reads.filter(({ path }) => path[0] === "register" || path[0] === "registers")
      .flatMap(({ path }) => path[1] ?? [...this.#own.keys()]).filter((name) => name !== "self");
  }
}
