// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Executes parsed Go templates. Templates are untrusted, so execution has resource limits.
 *
 * @module
 */

import { formatValue } from "./format.ts";
import type { Branch, Command, Node, Operand, ParsedTemplates, Pipe } from "./nodes.ts";
import { quote } from "./quoting.ts";
import { templateError, type TemplateSource, unknownFunctionError } from "./template_error.ts";
import {
  FunctionError,
  type FunctionTable,
  type ParameterType,
  type TemplateFunction,
} from "./template_function.ts";
import {
  integerOf,
  isList,
  isMap,
  isTrue,
  sortedKeys,
  TypedInteger,
  typeName,
  type Value,
} from "./values.ts";

/** Resource limits for executing an untrusted template. */
export interface TemplateLimits {
  /** The maximum depth of nested template calls. */
  readonly depth: number;
  /** The maximum number of executed nodes. */
  readonly steps: number;
  /** The maximum length of the output, in characters. */
  readonly length: number;
}

/** The result of the previous command in a pipeline; `undefined` for the first command. */
type Final = { readonly value: Value } | undefined;

type Signal = "break" | "continue" | undefined;

interface Variable {
  readonly name: string;
  value: Value;
}

/** One execution of a template. */
export class Evaluation {
  readonly #source: TemplateSource;
  readonly #templates: ParsedTemplates;
  readonly #functions: FunctionTable;
  readonly #limits: TemplateLimits;
  readonly #output: string[] = [];
  #variables: Variable[] = [];
  #length = 0;
  #steps = 0;
  #depth = 0;

  constructor(
    source: TemplateSource,
    templates: ParsedTemplates,
    functions: FunctionTable,
    limits: TemplateLimits,
  ) {
    this.#source = source;
    this.#templates = templates;
    this.#functions = functions;
    this.#limits = limits;
  }

  /** Executes the template and returns its output. */
  run(data: Value): string {
    this.#template(this.#templates.main, data);
    return this.#output.join("");
  }

  #refuse({ offset }: { readonly offset: number }, reason: string): never {
    throw templateError("execute", this.#source, offset, reason);
  }

  #template(nodes: readonly Node[], dot: Value): void {
    const outer = this.#variables;
    this.#variables = [{ name: "$", value: dot }];
    this.#walk(nodes, dot);
    this.#variables = outer;
  }

  #write(text: string): void {
    this.#length += text.length;
    if (this.#length > this.#limits.length) {
      this.#refuse({ offset: 0 }, `the result has more than ${this.#limits.length} characters`);
    }
    this.#output.push(text);
  }

  #walk(nodes: readonly Node[], dot: Value): Signal {
    for (const node of nodes) {
      if (++this.#steps > this.#limits.steps) {
        this.#refuse({ offset: 0 }, `the template takes more than ${this.#limits.steps} steps`);
      }
      const signal = this.#node(node, dot);
      if (signal !== undefined) return signal;
    }
    return undefined;
  }

  #node(node: Node, dot: Value): Signal {
    switch (node.kind) {
      case "text":
        this.#write(node.text);
        return undefined;
      case "print": {
        const value = this.#pipe(node.pipe, dot);
        if (node.pipe.variables.length === 0) {
          this.#write(value === null ? "<no value>" : formatValue(value));
        }
        return undefined;
      }
      case "break":
      case "continue":
        return node.kind;
      case "template":
        return this.#call(node, dot);
      default:
        return this.#branch(node, dot);
    }
  }

  #call(node: Node & { readonly kind: "template" }, dot: Value): undefined {
    const { name, pipe } = node;
    const nodes = this.#templates.defined.get(name) ??
      (name === this.#source.name ? this.#templates.main : undefined);
    if (nodes === undefined) this.#refuse(node, `there is no template ${quote(name)}`);
    const data = pipe === undefined ? null : this.#pipe(pipe, dot);
    if (++this.#depth > this.#limits.depth) {
      this.#refuse(node, `templates call each other more than ${this.#limits.depth} times`);
    }
    this.#template(nodes, data);
    this.#depth--;
  }

  #branch({ kind, pipe, body, otherwise }: Branch, dot: Value): Signal {
    const outer = this.#variables.length;
    const value = this.#pipe(pipe, dot);
    let signal: Signal;
    if (kind === "range") signal = this.#range(value, { kind, pipe, body, otherwise }, dot);
    else if (isTrue(value)) signal = this.#walk(body, kind === "with" ? value : dot);
    else signal = this.#walk(otherwise, dot);
    this.#variables.length = outer;
    return signal;
  }

  #range(value: Value, { pipe, body, otherwise }: Branch, dot: Value): Signal {
    const outer = this.#variables.length;
    let isEmpty = true;
    for (const [index, element] of this.#elements(value, pipe)) {
      isEmpty = false;
      this.#give(pipe, index, element);
      const signal = this.#walk(body, element);
      this.#variables.length = outer;
      if (signal === "break") break;
    }
    return isEmpty ? this.#walk(otherwise, dot) : undefined;
  }

  #elements(value: Value, pipe: Pipe): Iterable<readonly [Value, Value]> {
    if (value === null) return [];
    if (isList(value)) return value.map((element, index) => [BigInt(index), element]);
    if (isMap(value)) return sortedKeys(value).map((key) => [key, value[key] ?? null]);
    const count = integerOf(value);
    if (count === undefined) {
      this.#refuse(pipe, `"range" cannot iterate over a value of type ${typeName(value)}`);
    }
    if (pipe.variables.length > 1) {
      this.#refuse(pipe, '"range" over an integer allows only one variable');
    }
    return countTo(count, value instanceof TypedInteger ? value.type : undefined);
  }

  /** Assigns the current index and element of a `range` to its variables. */
  #give({ variables, assigns }: Pipe, index: Value, element: Value): void {
    const [first, second] = variables;
    if (first === undefined) return;
    const values: [string, Value][] = second === undefined
      ? [[first, element]]
      : [[first, index], [second, element]];
    for (const [name, value] of values) {
      if (assigns) this.#assign(name, value, 0);
      else this.#variables.push({ name, value });
    }
  }

  #assign(name: string, value: Value, offset: number): void {
    const variable = this.#variables.findLast((other) => other.name === name);
    if (variable === undefined) this.#refuse({ offset }, `there is no variable "${name}"`);
    variable.value = value;
  }

  #pipe(pipe: Pipe, dot: Value): Value {
    let final: Final;
    for (const command of pipe.commands) final = { value: this.#command(command, dot, final) };
    const value = final?.value ?? null;
    for (const name of pipe.variables) {
      if (pipe.assigns) this.#assign(name, value, pipe.offset);
      else this.#variables.push({ name, value });
    }
    return value;
  }

  #command({ operands }: Command, dot: Value, final: Final): Value {
    const [first, ...rest] = operands;
    if (first.kind === "function") return this.#function(first, rest, dot, final);
    if (first.kind === "nil") this.#refuse(first, "nil cannot be used as a command");
    if (rest.length > 0 || final !== undefined) {
      this.#refuse(first, "arguments were given to a value that is not a function");
    }
    return this.#value(first, dot);
  }

  /** Evaluates an operand that has no arguments. */
  #value(operand: Operand, dot: Value): Value {
    switch (operand.kind) {
      case "nil":
        return null;
      case "dot":
        return dot;
      case "constant":
      case "number":
        return operand.value;
      case "function":
        return this.#function(operand, [], dot, undefined);
      case "field":
        return this.#fields(dot, operand.path, operand);
      case "variable": {
        const variable = this.#variables.findLast(({ name }) => name === operand.name);
        if (variable === undefined) this.#refuse(operand, `there is no variable "${operand.name}"`);
        return this.#fields(variable.value, operand.path, operand);
      }
      case "pipe":
        return this.#fields(this.#pipe(operand.pipe, dot), operand.path, operand);
    }
  }

  #fields(value: Value, path: readonly string[], operand: Operand): Value {
    let current = value;
    for (const name of path) {
      if (current === null) this.#refuse(operand, `cannot read the field "${name}" of a nil value`);
      if (!isMap(current)) {
        this.#refuse(operand, `a value of type ${typeName(current)} has no field "${name}"`);
      }
      if (!Object.hasOwn(current, name)) this.#refuse(operand, `the data has no key "${name}"`);
      current = current[name] ?? null;
    }
    return current;
  }

  #function(
    operand: Operand & { readonly kind: "function" },
    given: readonly Operand[],
    dot: Value,
    final: Final,
  ): Value {
    const { name } = operand;
    const found = this.#functions.get(name);
    if (found === undefined) {
      throw unknownFunctionError("execute", this.#source, operand.offset, name);
    }
    const count = given.length + (final === undefined ? 0 : 1);
    const { takes, rest } = found;
    if (count < takes.length || (rest === undefined && count > takes.length)) {
      const wanted = `${rest === undefined ? "" : "at least "}${takes.length}`;
      this.#refuse(operand, `"${name}" takes ${wanted} arguments, but got ${count}`);
    }
    if (found.stopsAt !== undefined) return this.#logic(found.stopsAt, given, dot, final);
    const typeAt = (index: number): ParameterType => takes[index] ?? rest ?? "any";
    const values = given.map((argument, index) =>
      this.#argument(argument, typeAt(index), dot, name)
    );
    if (final !== undefined) {
      values.push(this.#typed(final.value, typeAt(given.length), operand, name));
    }
    return this.#run(found, values, operand);
  }

  #run({ call }: TemplateFunction, values: readonly Value[], operand: Operand): Value {
    const result = call(values);
    return result instanceof FunctionError ? this.#refuse(operand, result.reason) : result;
  }

  /** Evaluates `and` and `or`, which short-circuit at the first value that decides the result. */
  #logic(stopsAt: boolean, given: readonly Operand[], dot: Value, final: Final): Value {
    let value: Value = null;
    for (const operand of given) {
      value = this.#value(operand, dot);
      if (isTrue(value) === stopsAt) return value;
    }
    return final === undefined ? value : final.value;
  }

  #argument(operand: Operand, type: ParameterType, dot: Value, name: string): Value {
    // A constant such as 3.0 is accepted where an int is required.
    if (operand.kind === "number" && type === "int" && operand.integer !== undefined) {
      return operand.integer;
    }
    return this.#typed(this.#value(operand, dot), type, operand, name);
  }

  #typed(value: Value, type: ParameterType, operand: Operand, name: string): Value {
    if (type === "any" || typeName(value) === type) return value;
    return this.#refuse(
      operand,
      `"${name}" needs an argument of type ${type}, but got ${typeName(value)}`,
    );
  }
}

function* countTo(
  count: bigint,
  type: TypedInteger["type"] | undefined,
): Iterable<readonly [Value, Value]> {
  for (let index = 0n; index < count; index++) {
    const value = type === undefined ? index : new TypedInteger(type, index);
    yield [value, value];
  }
}
