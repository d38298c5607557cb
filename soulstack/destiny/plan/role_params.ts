// SPDX-License-Identifier: AGPL-3.0-or-later

/** Completes the parameters of `core.ansible.role` for one host. @module */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { type Scope, valueIn } from "../expression/scope.ts";
import { sourceError, type SourcePosition } from "../finding.ts";
import type { RoleBundle } from "../modules/ansible_role.ts";
import type { PackedRole } from "../source/role_bundle.ts";
import { hasJinja } from "../source/role_checks.ts";
import { fieldOf, textsOf } from "../value.ts";

function keysIn(value: Value): string[] {
  if (isList(value)) return value.flatMap(keysIn);
  return isMap(value) ? [...Object.keys(value), ...Object.values(value).flatMap(keysIn)] : [];
}

/** @throws SourceError for a key that Ansible would evaluate: only values can be marked as text. */
export function withBundle(
  given: ValueMap,
  role: PackedRole,
  ofHost: Scope,
  place: SourcePosition,
): ValueMap {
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
  const self = fieldOf(valueIn(ofHost, "soulprint"), "self");
  const bundle: RoleBundle = {
    ...role,
    sid: String(fieldOf(self, "sid") ?? "localhost"),
    covens: textsOf(fieldOf(self, "covens") ?? []),
  };
  return { ...given, bundle };
}
