// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The project's own lint rules, as a plugin for `deno lint`.
 *
 * Each rule applies to all code unless its comment names an exception. To break a rule on one line,
 * give the reason: `// deno-lint-ignore batuta/no-sleep -- the reason`.
 *
 * @module
 */

import { basename, relative } from "node:path";
import { licenseOf } from "./license.ts";
import { noMessageMatching } from "./lint_messages.ts";
import { listedState } from "./lint_state.ts";
import { isTest, ROOT } from "./tree.ts";
import { awaitedConfirmation, quotedCommand } from "./lint_commands.ts";

type Context = Deno.lint.RuleContext;
type Visitor = Deno.lint.LintVisitor;

/** Generated code needs no module comment. */
const GENERATED = ["proto/gen/"];

/** Generic suffixes that do not describe a type or a file. */
const GENERIC_SUFFIXES = [
  "Manager",
  "Helper",
  "Util",
  "Utils",
  "Processor",
  "Base",
  "Impl",
  "Info",
  "Data",
];

/** File names that attract unrelated code. */
const GENERIC_FILE_NAMES = [
  "utils",
  "util",
  "common",
  "helpers",
  "types",
  "index",
  "misc",
  "constants",
];

/** Folders that use gRPC, where the suffix "Service" is meaningful. */
const GRPC_FOLDERS = ["lib/rpc/", "server/", "lib/cosi/", "link/", "talos/", "lab/"];

/** The code that may print to the console. */
const PRINTING = ["cli/", "scripts/", "main.ts", "lib/base/log.ts"];

/** Packages that are imported only for their side effects. */
const SIDE_EFFECT_PACKAGES = ["reflect-metadata"];

/** The maximum length of a function in lines, excluding its nested functions. */
const MAX_FUNCTION_LINES = 70;

/** The limit for `.tsx` files is higher, because JSX takes one line per attribute. */
const MAX_COMPONENT_LINES = 110;

function pathOf(context: Context): string {
  return relative(ROOT, context.filename);
}

function isTestOrTool(context: Context): boolean {
  return /^(?:tests|scripts)\/|_test\.ts$|\/testing/.test(pathOf(context));
}

function isUnder(path: string, folders: readonly string[]): boolean {
  return folders.some((folder) => folder.endsWith("/") ? path.startsWith(folder) : path === folder);
}

/** Reports a file-level problem at the first line, so that the linter does not quote the file. */
function reportFile(context: Context, message: string): void {
  const end = context.sourceCode.text.indexOf("\n");
  context.report({ range: [0, end < 0 ? context.sourceCode.text.length : end], message });
}

/** Every source file has the license identifier in its first line, or after the shebang line. */
function licenseLine(context: Context): Visitor {
  const line = `// SPDX-License-Identifier: ${licenseOf(pathOf(context))}`;
  return {
    Program() {
      const text = context.sourceCode.text.replace(/^#!.*\n/, "");
      if (text.startsWith(`${line}\n`)) return;
      reportFile(context, `The first line must be "${line}"`);
    },
  };
}

/**
 * Every module except tests has an `@module` comment. For a module with a single export, that
 * export's doc comment is enough.
 *
 * @module
 */
function moduleDocstring(context: Context): Visitor {
  const path = pathOf(context);
  if (isTest(path) || isUnder(path, GENERATED)) return {};
  return {
    Program() {
      const { text } = context.sourceCode;
      if (/\/\*\*(?:(?!\*\/)[\s\S])*@module/.test(text)) return;
      const exported = [...text.matchAll(/^export /gm)];
      const [only] = exported;
      if (exported.length === 1 && text.slice(0, only?.index).endsWith("*/\n")) return;
      reportFile(context, 'A docstring that ends with "@module" must open the module');
    },
  };
}

/** Only CLI code, scripts and tests print to the console. All other code takes a logger. */
function noConsole(context: Context): Visitor {
  const path = pathOf(context);
  if (isTest(path) || isUnder(path, PRINTING)) return {};
  return {
    MemberExpression(node) {
      if (node.object.type !== "Identifier" || node.object.name !== "console") return;
      context.report({ node, message: "Take a Logger instead of printing" });
    },
  };
}

/** Forbids `export *`: a module declares its own exports. */
function noStarExport(context: Context): Visitor {
  return {
    ExportAllDeclaration(node) {
      context.report({ node, message: "Import the defining file instead of a barrel" });
    },
  };
}

/** Forbids side-effect imports: loading a module must have no effect. */
function noSideEffectImport(context: Context): Visitor {
  return {
    ImportDeclaration(node) {
      const text = context.sourceCode.getText(node);
      if (!/^import\s*["']/.test(text)) return;
      if (node.source.value.endsWith(".css")) return;
      if (SIDE_EFFECT_PACKAGES.includes(node.source.value)) return;
      context.report({
        node,
        message: "Use named imports: loading a module must have no side effect",
      });
    },
  };
}

/** File names are snake_case and descriptive. In `resources/`, they follow the API's type names. */
function fileName(context: Context): Visitor {
  const name = basename(context.filename).replace(/(?:\.d)?\.[jt]sx?$/, "");
  const words = pathOf(context).startsWith("resources/") ? [] : GENERIC_SUFFIXES;
  return {
    Program() {
      const stem = name.replace(/_test$/, "");
      const word = words.find((empty) => stem.endsWith(`_${empty.toLowerCase()}`));
      if (!/^[a-z0-9]+(?:_[a-z0-9]+)*$/.test(name)) {
        reportFile(context, `File name "${basename(context.filename)}" is not snake_case`);
      } else if (GENERIC_FILE_NAMES.includes(stem)) {
        reportFile(context, `File name "${name}.ts" does not say what it defines`);
      } else if (word !== undefined) {
        reportFile(context, `"${word}" in the file name is too generic: use a specific name`);
      }
    },
  };
}

/** Type names must not end in a generic suffix. "Service" is allowed only in gRPC code. */
function typeName(context: Context): Visitor {
  const words = isUnder(pathOf(context), GRPC_FOLDERS) || isTest(pathOf(context))
    ? GENERIC_SUFFIXES
    : [...GENERIC_SUFFIXES, "Service"];
  const check = (node: Deno.lint.Node, name: string): void => {
    const word = words.find((word) => name.endsWith(word) && name !== word);
    if (word === undefined) return;
    context.report({ node, message: `"${word}" in "${name}" is too generic: use a specific name` });
  };
  return {
    ClassDeclaration(node) {
      if (node.id !== null) check(node.id, node.id.name);
    },
    TSInterfaceDeclaration(node) {
      check(node.id, node.id.name);
    },
    TSTypeAliasDeclaration(node) {
      check(node.id, node.id.name);
    },
  };
}

/** Classes may extend errors and library or platform classes, but not other project classes. */
function noHierarchy(context: Context): Visitor {
  const ours = new Set<string>();
  const check = (node: Deno.lint.ClassDeclaration | Deno.lint.ClassExpression): void => {
    if (node.abstract) {
      context.report({ node, message: "Use a union instead of an abstract class" });
    }
    const parent = node.superClass;
    if (parent?.type !== "Identifier" || !ours.has(parent.name)) return;
    if (parent.name.endsWith("Error")) return;
    context.report({ node: parent, message: `Compose instead of extending "${parent.name}"` });
  };
  return {
    // Collect the names first: a class may be declared before its parent class.
    Program(node) {
      for (const statement of node.body) {
        const declaration = statement.type === "ExportNamedDeclaration"
          ? statement.declaration
          : statement;
        if (declaration?.type === "ClassDeclaration" && declaration.id !== null) {
          ours.add(declaration.id.name);
        }
        if (declaration?.type === "ImportDeclaration" && declaration.source.value.startsWith(".")) {
          for (const { local } of declaration.specifiers) ours.add(local.name);
        }
      }
    },
    ClassDeclaration: check,
    ClassExpression: check,
  };
}

/** Tests wait on state with a deadline, not on the clock. */
function noSleep(context: Context): Visitor {
  if (!isTest(pathOf(context))) return {};
  const message = "Wait on state with a deadline: AbortSignal.timeout() bounds a wait";
  return {
    CallExpression(node) {
      const { callee } = node;
      const name = callee.type === "Identifier"
        ? callee.name
        : callee.type === "MemberExpression" && callee.object.type === "Identifier" &&
            callee.object.name === "globalThis" && callee.property.type === "Identifier"
        ? callee.property.name
        : "";
      if (["setTimeout", "delay", "sleep"].includes(name)) context.report({ node, message });
    },
    ImportDeclaration(node) {
      if (node.source.value === "node:timers/promises") context.report({ node, message });
    },
  };
}

/** Top-level functions must be declarations, which are named, documentable and hoisted. */
function functionDeclaration(context: Context): Visitor {
  if (isTest(pathOf(context))) return {};
  return {
    Program(node) {
      for (const statement of node.body) {
        const declaration = statement.type === "ExportNamedDeclaration"
          ? statement.declaration
          : statement;
        if (declaration?.type !== "VariableDeclaration") continue;
        for (const { id, init } of declaration.declarations) {
          const arrow = init?.type === "ArrowFunctionExpression" ||
            init?.type === "FunctionExpression";
          // Allow a type annotation on the variable, which a function declaration cannot express.
          if (!arrow || id.type !== "Identifier" || id.typeAnnotation !== undefined) continue;
          context.report({ node: id, message: `Declare "${id.name}" with "function"` });
        }
      }
    },
  };
}

type FunctionNode =
  | Deno.lint.FunctionDeclaration
  | Deno.lint.FunctionExpression
  | Deno.lint.ArrowFunctionExpression;

/** Limits the length of a function, excluding its nested functions. Tests are exempt. */
function functionLength(context: Context): Visitor {
  if (isTest(pathOf(context))) return {};
  const most = context.filename.endsWith(".tsx") ? MAX_COMPONENT_LINES : MAX_FUNCTION_LINES;
  const open: { readonly node: FunctionNode; inner: number }[] = [];
  const { text } = context.sourceCode;
  const enter = (node: FunctionNode): void => void open.push({ node, inner: 0 });
  const exit = (node: FunctionNode): void => {
    const inner = open.pop()?.inner ?? 0;
    const lines = text.slice(...node.range).split("\n").length;
    const outer = open.at(-1);
    // The first and last line of a nested function count toward the enclosing function.
    if (outer !== undefined) outer.inner += Math.max(0, lines - 2);
    const own = lines - inner;
    if (own <= most) return;
    context.report({
      node,
      message: `The function has ${own} lines; the limit is ${most}`,
    });
  };
  return {
    FunctionDeclaration: enter,
    "FunctionDeclaration:exit": exit,
    FunctionExpression: enter,
    "FunctionExpression:exit": exit,
    ArrowFunctionExpression: enter,
    "ArrowFunctionExpression:exit": exit,
  };
}

/** A to-do comment must name its issue, and a lint suppression must give its reason. */
function commentForm(context: Context): Visitor {
  return {
    Program() {
      for (const comment of context.sourceCode.getAllComments()) {
        const text = comment.value;
        if (/\b(?:TODO|FIXME|XXX)\b(?!\(#\d+\): )/.test(text)) {
          context.report({ range: comment.range, message: 'Write "TODO(#123): what remains"' });
        }
        if (/^\s*deno-lint-ignore\b(?!.*? -- \S)/.test(text)) {
          context.report({ range: comment.range, message: 'Give the reason: "… -- reason"' });
        }
      }
    },
  };
}

/**
 * Reports a `using` variable that only the next statement uses. The minifier inlines such a
 * variable, so its value is never disposed.
 */
function noInlinedUsing(context: Context): Deno.lint.LintVisitor {
  if (/^(?:tests|scripts)\/|_test\.ts$|\/(?:testing|conformance)/.test(pathOf(context))) return {};
  const names: Deno.lint.Identifier[] = [];
  return {
    Identifier: (node) => void names.push(node),
    "BlockStatement:exit"({ body }) {
      for (const [index, node] of body.entries()) {
        if (node.type !== "VariableDeclaration" || !node.kind.endsWith("using")) continue;
        const id = node.declarations.at(-1)?.id;
        const next = body[index + 1];
        if (id?.type !== "Identifier" || !next || /^(?:For|While|Try)/.test(next.type)) continue;
        const [use, ...more] = new Set(
          names.filter(({ name, range }) => name === id.name && range[0] >= node.range[1]).map((
            { range },
          ) => range[0]),
        );
        if (use === undefined || more.length > 0 || use >= next.range[1]) continue;
        context.report({
          node,
          message:
            `The executable may never dispose of "${id.name}", which only the next statement uses: write try and finally`,
        });
      }
    },
  };
}

const plugin: Deno.lint.Plugin = {
  name: "batuta",
  rules: {
    "no-inlined-using": { create: noInlinedUsing },
    "no-message-matching": {
      create: (context) => isTestOrTool(context) ? {} : noMessageMatching(context),
    },
    "awaited-confirmation": {
      create: (context) =>
        pathOf(context).startsWith("cli/ctl/") ? awaitedConfirmation(context) : {},
    },
    "comment-form": { create: commentForm },
    "file-name": { create: fileName },
    "function-declaration": { create: functionDeclaration },
    "function-length": { create: functionLength },
    "license-line": { create: licenseLine },
    "listed-state": {
      create: (context) => {
        const [, path] = /^controllers\/(.*)/.exec(pathOf(context)) ?? [];
        return path === undefined || isTestOrTool(context) ? {} : listedState(context, path);
      },
    },
    "module-docstring": { create: moduleDocstring },
    "no-console": { create: noConsole },
    "no-hierarchy": { create: noHierarchy },
    "no-side-effect-import": { create: noSideEffectImport },
    "no-sleep": { create: noSleep },
    "no-star-export": { create: noStarExport },
    "quoted-command": { create: (context) => isTestOrTool(context) ? {} : quotedCommand(context) },
    "type-name": { create: typeName },
  },
};

export default plugin;
