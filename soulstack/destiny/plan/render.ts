// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders a task for an agent. The result contains no expressions, templates or secret references.
 *
 * @module
 */

import { create, type JsonObject } from "@bufbuild/protobuf";
import type { Template } from "../../../lib/lang/template/template.ts";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import {
  type RenderedTask,
  RenderedTaskSchema,
  Verdict,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { renderCell } from "../expression/cell.ts";
import { evaluateCondition, placeOf } from "../expression/expression.ts";
import { redactCells } from "../expression/redact_cell.ts";
import { lazyMap, redactedScope, type Scope, valueIn } from "../expression/scope.ts";
import { Findings, sourceError, type SourcePosition } from "../finding.ts";
import { hasSecret } from "../redaction.ts";
import { PRINT, RENDERED, reportParams, SENT_AS } from "../source/module_task.ts";
import { executableFor, type PluginPin } from "../source/plugins.ts";
import { templateError } from "../source/sources.ts";
import type { ModuleAction, Task } from "../source/task.ts";
import { storable } from "../state/paths.ts";
import { fieldOf, mapOf, textsOf, toJson } from "../value.ts";
import { needsServerEvaluation } from "./outline.ts";
import { renderParams } from "./rendered_params.ts";
import { completeRole } from "./role_params.ts";
import type { Placement } from "./role_play.ts";
import { overHosts } from "./view.ts";

/** The maximum size of a request. A single task must also fit into it. */
export const MAX_REQUEST_LENGTH = 8 << 20;

/** Estimates the size of a task in a request. */
export function lengthOf({ params, name }: RenderedTask): number {
  return JSON.stringify(params).length + name.length + 200;
}

/**
 * Renders a module call. For an assertion, checks its conditions and returns `undefined`. `ofHost`
 * has the facts of the host that runs the task.
 *
 * @throws SourceError
 */
export function renderTask(
  { action, name, node, register = "" }: Task,
  scope: Scope,
  ofHost = scope,
  placement?: Placement,
): RenderedTask | undefined {
  if (action.kind === "assert") {
    const broken = action.that.find((each) => !evaluateCondition(each, overHosts(scope)));
    if (broken === undefined) return undefined;
    const message = action.message &&
      textsOf(renderCell(action.message, overHosts(scope))).join(", ");
    throw sourceError(
      placeOf(broken),
      "assert_failed",
      message ?? `This assertion is false: ${broken.text}`,
    );
  }
  if (action.kind !== "module") return undefined;
  const findings = new Findings();
  const given = renderParams(action, scope, findings);
  if (action.state !== undefined) reportParams(action.state, given, node, findings);
  if (scope.tolerate) findings.list().forEach(scope.tolerate);
  else findings.throwErrors();
  const redacted = redactCells(action.params, scope, given);
  const rendered = action.module === RENDERED && withContent(given, action, scope, node.place);
  const role = action.findRole && completeRole(given, action, ofHost, node.place, placement);
  const params = rendered
    ? rendered.params
    : action.module === PRINT
    ? mapOf(scope.secrets.maskValue(given))
    : SENT_AS.has(action.module)
    ? withSource(given, action)
    : action.module === "core.pkg.absent"
    ? withConsent(given, action)
    : role?.params ?? given;
  const task = create(RenderedTaskSchema, {
    name,
    register,
    module: action.module === PRINT ? "core.noop.run" : SENT_AS.get(action.module) ?? action.module,
    params: toJson(storable(params, node.place)) as JsonObject,
    ...action.plugin && { plugin: pluginOf(action.plugin, ofHost, node.place) },
    noLog: action.isUnlogged,
    noDiff: action.isUnlogged || role?.hasSecret || hasSecret(given, redacted) ||
      rendered && rendered.hasSecret,
    timeout: action.timeoutMs === undefined ? "" : `${action.timeoutMs}ms`,
    changedVerdict: verdictOf(action.changedWhen),
    failedVerdict: verdictOf(action.failedWhen),
    ...action.attempts > 1 && !needsServerEvaluation(action) &&
      { retryCount: action.attempts, retryDelay: `${action.delayMs}ms` },
  });
  if (lengthOf(task) <= MAX_REQUEST_LENGTH) return task;
  throw sourceError(
    node.place,
    "limit_exceeded",
    `A task may have at most ${
      MAX_REQUEST_LENGTH >> 20
    } MiB: download large files with core.url.fetched`,
  );
}

function pluginOf(pin: PluginPin, scope: Scope, place: SourcePosition) {
  const self = fieldOf(valueIn(scope, "soulprint"), "self");
  const arch = String(fieldOf(fieldOf(self, "os"), "arch") ?? "unknown");
  const executable = executableFor(pin, arch);
  if (executable !== undefined) return executable;
  const message =
    `Plug-in "${pin.name}" has no sha256 for the host's architecture, ${arch}: add one`;
  if (scope.tolerate === undefined) throw sourceError(place, "plugin_invalid", message);
  scope.tolerate({ ...place, severity: "error", code: "plugin_invalid", message });
  return {};
}

function verdictOf(condition: ModuleAction["changedWhen"]): Verdict {
  if (typeof condition !== "boolean") return Verdict.UNSPECIFIED;
  return condition ? Verdict.ALWAYS : Verdict.NEVER;
}

/**
 * Agents up to 0.6.0 remove dependent packages by default, so the parameter is explicit. Keepers up
 * to 0.6.0 sent it only if false, and the replay of their runs must give the same requests.
 */
function withConsent({ allow_remove, ...rest }: ValueMap, action: ModuleAction): ValueMap {
  if (!action.hasEarlierRules) return { ...rest, allow_remove: allow_remove ?? false };
  const mayRemove = allow_remove ?? !action.declared.protectsDependents;
  return mayRemove ? rest : { ...rest, allow_remove: false };
}

function withSource({ source, ...rest }: ValueMap, action: ModuleAction): ValueMap {
  return { ...rest, ...action.findSource(String(source))() };
}

/**
 * Returns the data of a template. It gets only the variables of `vars.yml` that it names, because
 * the others may be secrets, or may not be computable from this input.
 */
export function templateDataOf(template: Template, given: ValueMap, scope: Scope): ValueMap {
  const self = mapOf(fieldOf(valueIn(scope, "soulprint"), "self"));
  const named = [...template.keysBelow("vars")].filter((name) => !Object.hasOwn(given, name));
  return {
    vars: {
      ...lazyMap(() => named, (name) => scope.fileVar?.(name, scope.isRedacted))(),
      ...given,
    },
    self,
    role: self["role"] ?? "",
    ...lazyMap(() => ["essence", "input"], (key) => valueIn(scope, key) ?? {})(),
  };
}

function withContent(
  { template: name, vars, ...rest }: ValueMap,
  action: ModuleAction,
  scope: Scope,
  place: SourcePosition,
): { params: ValueMap; hasSecret: boolean } {
  const { file, template } = action.findTemplate(String(name), place);
  if (template === undefined) {
    throw sourceError(
      place,
      "template_invalid",
      `"${file}" is not a valid template: move it to templates/ and run the linter for details`,
    );
  }
  const root = templateDataOf(template, mapOf(vars), scope);
  const fill = (values: ValueMap): string => {
    try {
      return template.fill(values);
    } catch (error) {
      throw templateError(file, error);
    }
  };
  const [content, { secrets }] = [fill(root), scope];
  if (secrets.areIn(root)) {
    secrets.hideDerived(
      content,
      new Findings().attempt(() => fill(mapOf(secrets.maskValue(root)))),
    );
  }
  // The task's own `vars` are a parameter, so a secret in them counts anyway.
  const redacted = templateDataOf(template, mapOf(vars), redactedScope(scope));
  const isSecret = hasSecret(root, redacted) &&
    new Findings().attempt(() => fill(redacted)) !== content;
  return { params: { ...rest, content }, hasSecret: isSecret };
}
