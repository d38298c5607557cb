// SPDX-License-Identifier: AGPL-3.0-or-later

/** The type of a function that templates can call. @module */

import type { Value } from "./values.ts";

/** The type of one parameter of a function. */
export type ParameterType = "any" | "string" | "int";

/** A function that templates can call. */
export interface TemplateFunction {
  readonly takes: readonly ParameterType[];
  /** The type of the variadic arguments; absent if the function is not variadic. */
  readonly rest?: ParameterType;
  /**
   * For `and` and `or`: evaluation stops at, and returns, the first argument with this truth value.
   */
  readonly stopsAt?: boolean;
  readonly call: (values: readonly Value[]) => Value | FunctionError;
}

/** Functions by their names. */
export type FunctionTable = ReadonlyMap<string, TemplateFunction>;

/** The error that a function returns for invalid arguments. */
export class FunctionError {
  constructor(readonly reason: string) {}
}
