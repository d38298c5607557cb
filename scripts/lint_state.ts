// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The lint rule that keeps `controller_state.ts` complete. It finds what outlives a reconcile: a
 * variable, or a collection that starts empty, in a module, a class or a function that creates a
 * controller or a port.
 *
 * @module
 */

import { CONTROLLER_STATE } from "./controller_state.ts";

type Node = Deno.lint.Node;

const FACTORY = /(?:Controller|Reconciler)$|^create[A-Z]/;
const COLLECTION = /^(?:(?:Weak)?(?:Map|Set)|\w*(?:Lock|Cache))$/;

function startsEmpty(value: Node | null): boolean {
  if (value?.type === "ArrayExpression") return value.elements.length === 0;
  return value?.type === "NewExpression" && value.callee.type === "Identifier" &&
    COLLECTION.test(value.callee.name) && value.arguments.length === 0;
}

function outlivesReconcile({ parent }: Deno.lint.VariableDeclaration): boolean {
  if (parent.type === "Program" || parent.type === "ExportNamedDeclaration") return true;
  // The declared types of a block's parent lack functions.
  const owner = parent.type === "BlockStatement" ? parent.parent as Node : undefined;
  return owner?.type === "FunctionDeclaration" && FACTORY.test(owner.id?.name ?? "");
}

/** Reports state of a file under `controllers/` that is not listed, and entries without their state. */
export function listedState(context: Deno.lint.RuleContext, path: string): Deno.lint.LintVisitor {
  const listed = Object.keys(CONTROLLER_STATE[path] ?? {});
  const unseen = new Set(listed);
  const check = (node: Node): void => {
    const name = context.sourceCode.getText(node).replace(/:.*/s, "");
    unseen.delete(name);
    if (listed.includes(name)) return;
    context.report({
      node,
      message: `A restart of the server loses "${name}"`,
      hint: "Store it in the status, or say in scripts/controller_state.ts what a restart does",
    });
  };
  return {
    VariableDeclaration(node) {
      if (!outlivesReconcile(node)) return;
      for (const { id, init } of node.declarations) {
        if (node.kind === "let" || startsEmpty(init)) check(id);
      }
    },
    PropertyDefinition(node) {
      if (!node.readonly || startsEmpty(node.value)) check(node.key);
    },
    "Program:exit"(node) {
      for (const name of unseen) {
        context.report({ node, message: `Remove "${name}" from scripts/controller_state.ts` });
      }
    },
  };
}
