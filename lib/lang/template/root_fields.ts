// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the data keys that a template references in any of its branches. @module */

import type { Node, Operand, ParsedTemplates, Pipe } from "./nodes.ts";

/** Returns the pipelines of the nodes, with those in branches and in parentheses. */
function pipesIn(nodes: readonly Node[]): Pipe[] {
  const withNested = (pipe: Pipe): Pipe[] => [
    pipe,
    ...pipe.commands.flatMap(({ operands }) =>
      operands.flatMap((each) => each.kind === "pipe" ? withNested(each.pipe) : [])
    ),
  ];
  return nodes.flatMap((node) => [
    ..."pipe" in node && node.pipe !== undefined ? withNested(node.pipe) : [],
    ..."body" in node ? [...pipesIn(node.body), ...pipesIn(node.otherwise)] : [],
  ]);
}

/** Returns each KEY that any template names as `.FIELD.KEY`, or as in `index .FIELD "KEY"`. */
export function keysBelow({ main, defined }: ParsedTemplates, field: string): ReadonlySet<string> {
  const commands = [main, ...defined.values()].flatMap(pipesIn).flatMap((pipe) => pipe.commands);
  return new Set(commands.flatMap(({ operands }) =>
    operands.flatMap((each, index) => {
      if (!("path" in each) || each.path[0] !== field) return [];
      const next = operands[index + 1];
      return each.path[1] ?? (next?.kind === "constant" ? String(next.value) : []);
    })
  ));
}

/** Returns the referenced top-level data keys, including those in branches that never execute. */
export function rootFields({ main }: ParsedTemplates): ReadonlySet<string> {
  const fields = new Set<string>();
  const operand = (each: Operand, isRoot: boolean): void => {
    if (each.kind === "pipe") pipe(each.pipe, isRoot);
    const isNamed = each.kind === "variable" ? each.name === "$" : each.kind === "field" && isRoot;
    if (isNamed && "path" in each && each.path[0] !== undefined) fields.add(each.path[0]);
  };
  const pipe = ({ commands }: Pipe, isRoot: boolean): void =>
    commands.forEach(({ operands }) => operands.forEach((each) => operand(each, isRoot)));
  const walk = (nodes: readonly Node[], isRoot: boolean): void => {
    for (const node of nodes) {
      if ("pipe" in node && node.pipe !== undefined) pipe(node.pipe, isRoot);
      if (!("body" in node)) continue;
      // Inside "with" and "range", the dot is no longer the root of the data.
      walk(node.body, isRoot && node.kind === "if");
      walk(node.otherwise, isRoot);
    }
  };
  walk(main, true);
  return fields;
}
