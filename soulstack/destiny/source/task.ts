// SPDX-License-Identifier: AGPL-3.0-or-later

/** Types for parsed tasks, and for the context in which a task list is parsed. @module */

import type { Template } from "../../../lib/lang/template/template.ts";
import type { Node } from "../document/node.ts";
import type { Cell, Cells } from "../expression/cell.ts";
import type { Expression } from "../expression/expression.ts";
import type { Read } from "../expression/parse.ts";
import type { SourcePosition } from "../finding.ts";
import type { Contract } from "../input/field.ts";
import type { ModuleState } from "../modules/module_state.ts";
import type { OctalLiteral } from "../document/octal_literals.ts";
import type { PackedRole } from "./role_bundle.ts";
import type { CopiedSource } from "./copied_files.ts";
import type { Registers } from "./registers.ts";
import type { Sources } from "./sources.ts";
import type { CustomModules, PluginPin } from "./plugins.ts";

/** A call of a module. */
export interface ModuleAction {
  readonly kind: "module";
  readonly module: string;
  /** Absent for a custom module. */
  readonly state: ModuleState | undefined;
  /** The executable of a custom module, if the manifest pins it. */
  readonly plugin: PluginPin | undefined;
  readonly params: Cells;
  readonly findTemplate: (
    name: string,
    from: SourcePosition,
  ) => { file: string; template: Template | undefined };
  readonly findSource: (name: string) => CopiedSource;
  /** Only for an Ansible role. */
  readonly findRole: ((name: string) => PackedRole) | undefined;
  readonly changedWhen: Expression | boolean | undefined;
  readonly failedWhen: Expression | boolean | undefined;
  /** Whether a non-zero exit code fails the task: neither `failed_when` nor `until` judges it. */
  readonly failsOnExitCode: boolean;
  /** Set in the replay of a run that 0.6.0 or earlier began. */
  readonly hasEarlierRules?: true;
  /** What the manifest asks for, which is all that 0.6.0 and earlier enforced. */
  readonly declared: { readonly failsOnExitCode: boolean; readonly protectsDependents: boolean };
  /** Those of all sources, from any of which a mode can come. */
  readonly octalLiterals: readonly OctalLiteral[];
  readonly until: Expression | undefined;
  readonly attempts: number;
  readonly delayMs: number;
  readonly timeoutMs: number | undefined;
  readonly isUnlogged: boolean;
  readonly output: Cells;
}

/** The action of a task. An include is represented as a block. */
export type Action =
  | ModuleAction
  | {
    readonly kind: "block";
    readonly tasks: readonly Task[];
    readonly always?: readonly Task[] | undefined;
  }
  | {
    readonly kind: "apply";
    readonly name: string;
    readonly destiny: Destiny | undefined;
    readonly input: Cells;
  }
  | {
    readonly kind: "assert";
    readonly that: readonly Expression[];
    readonly message: Cell | undefined;
  };

/** The `loop` of a task, which runs the task once for each item. */
export interface Loop {
  readonly items: Cell;
  readonly as: string;
  readonly indexAs: string | undefined;
  readonly when: Expression | undefined;
}

/** A parsed task. */
export interface Task {
  readonly node: Node;
  readonly name: string;
  readonly action: Action;
  readonly when: Expression | undefined;
  readonly vars: Cells;
  readonly loop: Loop | undefined;
  readonly register: string | undefined;
  readonly onchanges: readonly string[];
  readonly onfail: readonly string[];
  /** The registers of the tasks that all hosts must have finished first. */
  readonly require: "all" | readonly string[];
  readonly tags: readonly string[];
  readonly on: "keeper" | Cell | undefined;
  readonly where: Expression | undefined;
  /** The batch size: a number of hosts, or a percentage. */
  readonly serial: Cell | undefined;
  /** The hosts or covens that run the task for the current host. */
  readonly delegateTo: Cell | undefined;
  readonly runsOnce: boolean;
  /** The registers that the task's own expressions read. */
  readonly reads: readonly string[];
}

/** The fields that scenarios and destinies have in common. */
export interface Unit {
  readonly name: string;
  readonly place: SourcePosition;
  readonly input: Contract;
  readonly vars: Cells;
  readonly tasks: readonly Task[];
}

/** A reusable task list that describes the desired state of one host. */
export interface Destiny extends Unit {
  readonly output: Contract;
  /** The `vault_scope` of the manifest. */
  readonly vaultScope: readonly string[] | undefined;
}

/** The scenario or destiny whose tasks are being read. */
export interface TaskListContext {
  readonly sources: Sources;
  /** The folders that are searched for includes, and for templates and files, in order. */
  readonly includeFolders: readonly string[];
  readonly templateFolders: readonly string[];
  readonly customModules: CustomModules;
  /** The service.yml or destiny.yml. */
  readonly manifest: Node | undefined;
  /** Only in a scenario: the declared destinies, or `undefined` where the sources are missing. */
  readonly destinies?: ReadonlyMap<string, Destiny | undefined>;
  /** Only in a destiny. */
  readonly output?: Contract;
  readonly vars: Cells;
  readonly registers: Registers;
  /** The task count, variable reads and outputs collected so far. */
  readonly seen: { tasks: number; readonly reads: Read[]; readonly outputs: Set<string> };
}
