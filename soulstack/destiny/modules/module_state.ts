// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Types that describe the parameters and results of a module state, such as `core.file.present`.
 * The linter, the agent and the reference documentation all use these descriptions, and the agent's
 * parameter types are derived from them.
 *
 * @module
 */

/**
 * The value that a module receives for each parameter type. In `scalar`, `strings` and `map`,
 * numbers and booleans become strings.
 */
interface ParamValues {
  string: string;
  scalar: string;
  integer: number;
  boolean: boolean;
  strings: readonly string[];
  /** One string or a list of them. */
  names: readonly string[];
  integers: readonly number[];
  map: Readonly<Record<string, string>>;
  object: Readonly<Record<string, unknown>>;
  list: readonly unknown[];
}

export type ParamType = keyof ParamValues;

/** The required format of a string. */
export interface Form {
  /** Completes "must be …". */
  readonly wanted: string;
  readonly fits: (text: string) => boolean;
  /** The string is a path, in which no expression may leave a segment empty. */
  readonly isPath?: true;
}

/** One parameter. The format and bounds apply to each item of a list and each value of a map. */
export interface Param {
  readonly type: ParamType;
  readonly description: string;
  readonly required?: true;
  readonly default?: string | number | boolean | readonly number[];
  /** The value is never shown in messages. */
  readonly secret?: true;
  readonly enum?: readonly string[];
  readonly form?: Form;
  readonly keyForm?: Form;
  readonly min?: number;
  readonly max?: number;
}

/** The description of one `core.<module>.<state>`. */
export interface ModuleState {
  readonly description: string;
  readonly params: Readonly<Record<string, Param>>;
  /** The result fields, in addition to the fields that every task has. */
  readonly result: readonly string[];
  /** Pairs of parameters that exclude each other. */
  readonly exclusive?: readonly (readonly [string, string])[];
  /** At least one of these parameters is required. */
  readonly oneOf?: readonly string[];
  /** The module accepts any parameters. */
  readonly isOpen?: true;
  /** The result has any fields. */
  readonly hasAnyResult?: true;
  /** Runs on the Keeper, not on a host. */
  readonly onKeeper?: true;
}

/** The parameters of a module state after validation, with defaults applied. */
export type ParamsOf<State extends ModuleState> = {
  readonly [Name in keyof State["params"]]:
    | ParamValues[State["params"][Name]["type"]]
    | (State["params"][Name] extends { required: true } | { default: unknown } ? never : undefined);
};

/** Declares a required parameter. */
export function required<Type extends ParamType>(
  type: Type,
  description: string,
  rules: Partial<Param> = {},
): Param & { type: Type; required: true } {
  return { ...rules, type, description, required: true };
}

/** Declares an optional parameter. */
export function optional<Type extends ParamType>(
  type: Type,
  description: string,
  rules: Partial<Param> = {},
): Param & { type: Type } {
  return { ...rules, type, description };
}

/** Declares a parameter with a default value. */
export function preset<Type extends ParamType>(
  type: Type,
  value: NonNullable<Param["default"]>,
  description: string,
  rules: Partial<Param> = {},
): Param & { type: Type; default: unknown } {
  return { ...rules, type, description, default: value };
}
