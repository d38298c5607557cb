// SPDX-License-Identifier: AGPL-3.0-or-later

/** The syntax tree of a parsed Go template. @module */

/** A node of the syntax tree. */
export type Node =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "print"; readonly pipe: Pipe }
  | Branch
  | {
    readonly kind: "template";
    readonly name: string;
    readonly pipe: Pipe | undefined;
    readonly offset: number;
  }
  | { readonly kind: "break" }
  | { readonly kind: "continue" };

/** `if`, `with` and `range`. */
export interface Branch {
  readonly kind: "if" | "with" | "range";
  readonly pipe: Pipe;
  readonly body: readonly Node[];
  readonly otherwise: readonly Node[];
}

/** A pipeline: each command gets the result of the previous one as its last argument. */
export interface Pipe {
  /** The variables that get the result, with their `$`. */
  readonly variables: readonly string[];
  /** Whether the variables already exist (`=`) instead of being declared (`:=`). */
  readonly assigns: boolean;
  readonly commands: readonly Command[];
  readonly offset: number;
}

/** A function with its arguments, or a single value. */
export interface Command {
  readonly operands: readonly [Operand, ...Operand[]];
  readonly offset: number;
}

/** One operand of a command. */
export type Operand =
  & { readonly offset: number }
  & (
    | { readonly kind: "dot" | "nil" }
    | { readonly kind: "constant"; readonly value: boolean | string }
    /** `integer` is also set for a float with an integral value, for functions that need an int. */
    | {
      readonly kind: "number";
      readonly value: bigint | number;
      readonly integer: bigint | undefined;
    }
    | { readonly kind: "function"; readonly name: string }
    | { readonly kind: "field"; readonly path: readonly string[] }
    | { readonly kind: "variable"; readonly name: string; readonly path: readonly string[] }
    | { readonly kind: "pipe"; readonly pipe: Pipe; readonly path: readonly string[] }
  );

/** A parsed template and the named templates that it defines. */
export interface ParsedTemplates {
  readonly main: readonly Node[];
  readonly defined: ReadonlyMap<string, readonly Node[]>;
}
