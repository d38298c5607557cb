// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lint rules for the commands that the program runs or suggests. @module */

/** A value in a suggested command is quoted by `sh`, because people paste the command into a shell. */
export function quotedCommand(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    TemplateLiteral(node) {
      if (node.parent.type === "TaggedTemplateExpression") return;
      const endsInCommand = /(?:^|["`])(?:batuta (?:ctl|state)|soulctl) [a-z][a-z -]*$/;
      if (!node.quasis.some(({ raw, tail }) => !tail && endsInCommand.test(raw))) return;
      context.report({ node, message: "Build the command with sh`…` from lib/base/shell.ts" });
    },
  };
}

/** Without `await`, a destructive command would run while its question is still on the screen. */
export function awaitedConfirmation(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    CallExpression(node) {
      if (node.callee.type !== "Identifier" || !/^confirm(?:[A-Z]|$)/.test(node.callee.name)) {
        return;
      }
      if (node.parent.type !== "ExpressionStatement") return;
      context.report({ node, message: `Write "await ${node.callee.name}(…)"` });
    },
  };
}
