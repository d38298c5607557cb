// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the variables and result type of a CEL expression, for both checking and evaluation.
 *
 * @module
 */

import { readSignatures, type Signature } from "./overloads.ts";
import { type CelType, scalar } from "./cel_type.ts";

/** A custom function that an environment adds to the CEL built-ins. */
export interface CelFunction {
  /** Name, types and result, such as `glob(string,string) -> bool`. */
  readonly signature: string;
  /** The implementation; absent if expressions are only type-checked, never evaluated. */
  readonly run?: (...values: readonly unknown[]) => boolean;
}

/** The variables and functions that expressions may use, and their required result type. */
export interface CelEnvironment {
  readonly result: "bool" | "double";
  /** The types of all identifiers, including constants and CEL's built-in type names. */
  readonly names: ReadonlyMap<string, CelType>;
  /** Named constants. They are unsigned integers, like disk sizes. */
  readonly constants: Readonly<Record<string, bigint>>;
  readonly functions: readonly CelFunction[];
  readonly signatures: ReadonlyMap<string, readonly Signature[]>;
}

/** The identifiers that denote a CEL type. */
const TYPE_NAMES = "bool bytes double int list map null_type string type uint".split(" ");

/** Creates an environment, and adds CEL's built-in type names to it. */
export function defineCelEnvironment(
  { result, names, constants = {}, functions = [] }: {
    readonly result: CelEnvironment["result"];
    readonly names: Iterable<readonly [string, CelType]>;
    readonly constants?: CelEnvironment["constants"];
    readonly functions?: readonly CelFunction[];
  },
): CelEnvironment {
  return {
    result,
    names: new Map([
      ...names,
      ...[...Object.keys(constants)].map((name) => [name, scalar("uint")] as const),
      ...TYPE_NAMES.map((name) => [name, scalar("type")] as const),
    ]),
    constants,
    functions,
    signatures: readSignatures(functions.map(({ signature }) => signature)),
  };
}
