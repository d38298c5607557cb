// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the settings of an `ansible.cfg` with which a role would give another result. @module */

import type { PlacedUse } from "./role_uses.ts";

const [OFF, ON] = [/^(?:false|no|off|0|n|f|)$/i, /^(?:true|yes|on|1|y|t)$/i];
const UNSET = /^$/;

/** The values that give the result of Ansible's default, by section and key. */
const HARMLESS = new Map([
  ["defaults.ansible_managed", /^Ansible managed$/],
  ["defaults.any_errors_fatal", OFF],
  ["defaults.error_on_undefined_vars", ON],
  ["defaults.executable", /^\/bin\/sh$/],
  ["defaults.fact_path", /^\/etc\/ansible\/facts\.d\/?$/],
  ["defaults.force_handlers", OFF],
  ["defaults.force_valid_group_names", /^(?:never|ignore)$/],
  ["defaults.hash_behaviour", /^replace$/],
  ["defaults.jinja2_native", OFF],
  ["defaults.null_representation", UNSET],
  ["defaults.precedence", UNSET],
  ["defaults.private_role_vars", OFF],
  ["defaults.vars_plugins_enabled", /^(?:ansible\.builtin\.)?host_group_vars$/],
  ["tags.run", /^(?:all|)$/],
  ["tags.skip", UNSET],
]);

/** `isNamed` says whether the role mentions a word. */
export function findSettings(
  file: string,
  text: string,
  isNamed: (word: string) => boolean,
): PlacedUse[] {
  let section = "";
  return text.split("\n").flatMap((written, index) => {
    const line = written.replace(/\s;.*/s, "").trim();
    section = /^\[(.*?)\]/.exec(line)?.[1] ?? section;
    const [, key = "", value = ""] = /^(\w+)\s*[=:]\s*["']?(.*?)["']?$/.exec(line) ?? [];
    const name = key.toLowerCase();
    if (HARMLESS.get(`${section}.${name}`)?.test(value) ?? true) return [];
    if (name === "ansible_managed" && !isNamed(name)) return [];
    const place = { file, line: index + 1, column: 1 };
    return { use: { kind: "setting", name }, place, isCertain: true };
  });
}
