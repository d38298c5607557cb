// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates CEL expressions. @module */

import {
  celEnv,
  celFunc,
  type CelInput,
  CelScalar,
  type CelScalarType,
  celUint,
  isCelError,
  parse,
  plan,
} from "@bufbuild/cel";
import type { Registry } from "@bufbuild/protobuf";
import { formatError } from "../../base/errors.ts";
import type { CelEnvironment } from "./environment.ts";
import { parseSignature } from "./overloads.ts";

/** The value of an expression, or the reason why its evaluation failed. */
export type CelOutcome = { readonly value: unknown } | { readonly error: string };

/** A compiled expression, called with the values of its variables. It never throws. */
export type CelProgram = (values: Readonly<Record<string, CelInput>>) => CelOutcome;

function scalarOf(type: string): CelScalarType {
  return Object.values(CelScalar).find(({ name }) => name === type) ?? CelScalar.DYN;
}

/**
 * Returns a function that compiles expressions for an environment.
 *
 * @param registry The protobuf message types that variables may have.
 */
export function createCelCompiler(
  { constants, functions }: CelEnvironment,
  registry: Registry,
): (expression: string) => CelProgram {
  const environment = celEnv({
    registry,
    funcs: functions.flatMap(({ signature, run }) => {
      if (run === undefined) return [];
      const { name, types } = parseSignature(signature);
      return [celFunc(name, types.map(scalarOf), CelScalar.BOOL, run)];
    }),
  });
  const fixed = Object.fromEntries(
    Object.entries(constants).map(([name, value]) => [name, celUint(value)]),
  );
  return (expression) => {
    let evaluate: ReturnType<typeof plan>;
    try {
      evaluate = plan(environment, parse(expression));
    } catch (error) {
      const reason = `the expression is not valid: ${formatError(error)}`;
      return () => ({ error: reason });
    }
    return (values) => {
      const value = evaluate({ ...fixed, ...values });
      return isCelError(value)
        ? { error: `the expression cannot be evaluated: ${formatError(value)}` }
        : { value };
    };
  };
}
