// SPDX-License-Identifier: AGPL-3.0-or-later

/** Completes the parameters of `core.ansible.role` for one host. @module */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Cell } from "../expression/cell.ts";
import { type Scope, valueIn } from "../expression/scope.ts";
import { sourceError, type SourcePosition } from "../finding.ts";
import { hasJinja } from "../source/role_checks.ts";
import type { ModuleAction } from "../source/task.ts";
import { fieldOf, mapOf, showValue } from "../value.ts";
import { buildPlay, type Placement } from "./role_play.ts";

function keysIn(value: Value): string[] {
  if (isList(value)) return value.flatMap(keysIn);
  return isMap(value) ? [...Object.keys(value), ...Object.values(value).flatMap(keysIn)] : [];
}

/**
 * Passed as `vars`, the traits would lose their precedence, types and order. The role gets them from
 * the inventory instead.
 */
export function withoutTraits(vars: ValueMap, cell: Cell | undefined, scope: Scope): ValueMap {
  const reads = (cell?.kind === "text" ? cell.parts : [])
    .flatMap((part) => typeof part === "string" ? [] : part.parsed.reads);
  if (!reads.some(({ path }) => path.join(".") === "soulprint.self.traits")) return vars;
  const traits = fieldOf(fieldOf(valueIn(scope, "soulprint"), "self"), "traits");
  return Object.fromEntries(
    Object.entries(vars).filter(([key, value]) => {
      const trait = fieldOf(traits, key);
      return trait === undefined || showValue(trait) !== showValue(value);
    }),
  );
}

/** @throws SourceError for a key that Ansible would evaluate: only values can be marked as text. */
function checkKeys(given: ValueMap, ofHost: Scope, place: SourcePosition): void {
  const key = keysIn(given["vars"] ?? null).find((each) =>
    hasJinja(each) || each.startsWith("__ansible_")
  );
  if (key !== undefined) {
    throw sourceError(
      place,
      "module_param_invalid",
      `Parameter "vars" has the key ${
        JSON.stringify(ofHost.secrets.mask(key))
      }, which Ansible would evaluate: pass this text as a value`,
    );
  }
}

/** Without a placement, as in a test case, the task gets no play. @throws SourceError */
export function completeRole(
  rendered: ValueMap,
  { params, findRole }: ModuleAction,
  ofHost: Scope,
  place: SourcePosition,
  placement: Placement | undefined,
): { params: ValueMap; hasSecret: boolean } {
  const role = findRole?.(String(rendered["name"]));
  if (role === undefined) return { params: rendered, hasSecret: false };
  const vars = withoutTraits(mapOf(rendered["vars"]), params.get("vars"), ofHost);
  const given = { ...rendered, ...rendered["vars"] && { vars }, bundle: role.bundle };
  checkKeys(given, ofHost, place);
  if (placement === undefined) return { params: given, hasSecret: false };
  const { play, hasSecret } = buildPlay(role, given, placement);
  return { params: { ...given, play }, hasSecret };
}
