// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert";
import { formatFinding } from "../finding.ts";
import { exec, MAIN, MANIFEST, noop, part, scenario, type Texts } from "../testing.ts";
import { lint } from "./lint.ts";

function findingsIn(files: Texts) {
  const { findings, listChanges } = lint(new Map(Object.entries(files)));
  return [...findings, ...listChanges().filter(({ code }) => code === "vault_ref_from_input")];
}

function field(keys: string, types = ""): Texts {
  return {
    ...scenario([noop("t", "", "x: '${ input }'")], `input: {x: {${keys}}}`),
    "types.yml": `types: {${types}}`,
  };
}

function task(keys: string, params = ""): Texts {
  return scenario(
    [exec("first", "register: r"), noop("t", keys, params)],
    "input: {x: {type: string}}",
  );
}

function file(params: string, template = ""): Texts {
  return {
    ...scenario([`{module: core.file.rendered, params: {template: templates/a.tmpl, ${params}}}`]),
    "templates/a.tmpl": template,
  };
}

function call(state: string, params: string): string {
  return `{module: core.${state}, params: {${params}}}`;
}

function manifest(from: string, to: string): Texts {
  return { "service.yml": MANIFEST.replace(from, to) };
}

/** Each case produces exactly one finding, with the given code. */
const CASES: readonly (readonly [string, Texts])[] = [
  ["io_error", scenario(["include: gone.yml"])],
  ["yaml_parse_error", { "service.yml": "a: [" }],
  ["yaml_parse_error", scenario(["block: []\n  when: !input.a && true"])],
  ["yaml_parse_error", scenario(["block: []\n  when: ! true"])],
  ["yaml_parse_error", scenario([call("cmd.shell", "cmd: a, unless: ! grep a b")])],
  ["module_param_invalid", scenario([call("exec.run", "cmd: a, args: [1, true, 0755]")])],
  ["module_param_invalid", scenario([call("exec.run", "cmd: a, env: {A: True}")])],
  ["module_param_invalid", scenario([call("file.present", "path: /a, content: 1.0")])],
  ["module_param_invalid", scenario([call("line.absent", "path: /a, regexp: '(?=a)'")])],
  ["value_out_of_range", task("onchanges: []")],
  ["value_out_of_range", task("onfail: ")],
  ["warning number_loses_digits", { ...scenario([]), "essence/_default.yaml": "python: 3.10" }],
  ["warning template_in_yaml", task("", "a: '/srv/{{ input.x }}'")],
  ["warning template_in_yaml", task("", "a: '{{ .input.x }}', b: '{{ .State.Pid }}'")],
  ["warning enum_literal_unknown", task("when: register.r.changed != 'false'")],
  ["warning enum_literal_unknown", task("when: soulprint.self.os.family == 'Debian'")],
  ["warning enum_literal_unknown", task("when: soulprint.self.os.arch == 'x86_64'")],
  [
    "warning enum_literal_unknown",
    scenario([noop("t", "when: input.x == 'true'")], "input: {x: {type: boolean}}"),
  ],
  ["empty_document", { "service.yml": "# nothing" }],
  ["multi_document_not_allowed", { "service.yml": "a: 1\n---\nb: 2" }],
  ["unknown_key", manifest("", "version: 1.0.0\n")],
  ["unknown_key", task("parallel: true")],
  ["unknown_key", task("constructor: 1")],
  ["unknown_key", part([noop("t", "run_once: true")])],
  ["unknown_key", { ...scenario(["apply: {destiny: part, input: {y: 1}}"]), ...part([]) }],
  ["missing_required_field", scenario(["module: core.noop.run"])],
  ["missing_required_field", field("type: array")],
  ["type_mismatch", task("no_log: yes")],
  ["type_mismatch", task("when: ")],
  ["type_mismatch", task("loop: {items: input.x}")],
  ["enum_invalid", task("on: web")],
  ["name_invalid_format", manifest("app", "App")],
  ["name_invalid_format", scenario(["include: ../a.yml"])],
  ["name_invalid_format", task("on: [Web]")],
  ["value_out_of_range", task("serial: 0")],
  ["value_out_of_range", field("type: integer, min: 2, max: 1")],
  ["duration_invalid", task("timeout: 1d2h")],
  ["section_key_conflict", {
    ...scenario([], "extends: covenant\ncompute: {a: 1}"),
    "covenant.yml": "compute: {a: 2}",
  }],
  ["input_type_invalid", field("type: text")],
  ["input_enum_type_mismatch", field("type: string, enum: [1]")],
  ["input_default_type_mismatch", field("type: integer, default: a")],
  ["input_default_not_in_enum", field("type: string, enum: [a], default: b")],
  ["input_key_invalid_for_type", field("type: string, min: 1")],
  ["input_pattern_invalid", field("type: string, pattern: '(?=a)'")],
  ["input_format_invalid", field("type: string, format: ip")],
  ["input_pattern_format_conflict", field("type: string, format: uri, pattern: a")],
  ["input_min_conflict", field("type: number, min: 1, exclusive_min: 1")],
  ["input_max_conflict", field("type: number, max: 1, exclusive_max: 1")],
  ["input_required_default_conflict", field("type: string, required: true, default: a")],
  [
    "input_allow_empty_min_length_conflict",
    field("type: string, allow_empty: true, min_length: 1"),
  ],
  ["input_param_name_invalid", scenario([], "input: {a-b: {type: string}}")],
  ["input_required_when_invalid", field("type: string, required_when: essence.a")],
  ["input_vault_scope_requires_secret", field("type: string, vault_scope: a/b")],
  ["input_vault_scope_invalid", field("type: string, secret: true, vault_scope: a/../*")],
  ["input_prefill_from_state_invalid", field("type: string, prefill_from_state: a")],
  ["input_type_unknown", field("$type: A")],
  ["input_type_cycle", field("$type: A", "A: {type: array, items: {$type: A}}")],
  ["input_type_duplicate", field("type: string", "A: {type: string}, A: {type: string}")],
  ["input_type_ref_conflict", field("$type: A, type: string", "A: {type: string}")],
  ["task_discriminator_missing", scenario(["name: t"])],
  ["task_discriminator_multiple", task("block: []")],
  ["module_format_invalid", scenario(["{module: file, params: {}}"])],
  ["required_module_invalid_format", part([], "required_modules: [a]")],
  ["core_module_in_modules_list", manifest("", "modules: [{name: core.file, ref: v1}]\n")],
  ["include_cycle", { ...scenario(["include: a.yml"]), "scenario/a.yml": "- include: a.yml" }],
  ["include_modifier_unsupported", {
    ...scenario(["{include: a.yml, vars: {}}"]),
    "scenario/a.yml": "[]",
  }],
  ["include_when_dynamic_unsupported", {
    ...scenario(["{include: a.yml, when: has(soulprint.self.os)}"]),
    "scenario/a.yml": "[]",
  }],
  ["serial_run_once_conflict", task("serial: 1, run_once: true")],
  ["serial_nested", scenario([`{serial: 1, block: [${noop("t", "serial: 2")}]}`])],
  ["keeper_target_conflict", scenario([exec("t", "on: keeper")])],
  ["on_incarnation_name", task("on: ['${ incarnation.name }']")],
  ["register_identifier_invalid", task("register: A")],
  ["id_identifier_invalid", task("id: A")],
  ["id_register_conflict", task("id: a, register: b")],
  ["id_unsupported_target", scenario(["{block: [], id: a}"])],
  ["duplicate_task_address", task("id: r")],
  ["unknown_register_reference", task("onchanges: [later]")],
  ["unknown_register_reference", task("register: own, where: register.own.changed")],
  ["unknown_register_reference", task("when: register.self.changed")],
  ["timeout_on_block_invalid", scenario(["{block: [], timeout: 1s}"])],
  ["destiny_unknown", scenario(["apply: {destiny: other}"])],
  ["soulprint_naked_reference", task("when: has(soulprint.os)")],
  ["soulprint_naked_reference", scenario([], "compute: {a: '${ soulprint.self.sid }'}")],
  ["soulprint_unknown_path", task("when: has(soulprint.self.os.famly)")],
  ["vault_ref_invalid_format", task("", "a: 'vault:a/${ input.x }'")],
  ["warning vault_ref_from_input", task("vars: {v: '${ input.x }'}", "a: '${ vault(vars.v) }'")],
  ["warning vault_ref_from_input", task("", "a: '${ [input.x].map(p, vault(p)) }'")],
  [
    "warning vault_ref_from_input",
    task("loop: {items: ['${ input.x }']}", "a: '${ vault(item) }'"),
  ],
  ["expression_invalid", task("when: '${ true }'")],
  ["unknown_name", task("when: __host")],
  ["unknown_name", task("when: has(register.r.stdot)")],
  ["unknown_name", task("loop: {items: '${ register.r.stdout }'}")],
  ["unknown_name", part([noop("t", "when: essence.a")])],
  ["unknown_function", task("when: has(input.keys().a)")],
  ["unknown_function", task("when: now() != null")],
  ["marker_unclosed", task("", "a: '${ 1'")],
  ["var_cycle", { ...part([]), "part/vars.yml": "a: ${ vars.b }\nb: ${ vars.a }" }],
  ["var_unknown_ref", task("vars: {a: 1, b: '${ vars.a }'}")],
  ["state_schema_root_not_object", manifest("object", "array")],
  ["state_schema_invalid", manifest("object", "object, required: 1")],
  ["state_schema_invalid", manifest("object", "object, $ref: other.json")],
  [
    "no_log_in_state",
    scenario(
      [exec("t", "register: r, no_log: true")],
      "state_changes: [{set: a, value: '${ register.r }'}]",
    ),
  ],
  ["no_log_in_state", {
    ...scenario(
      ["{register: r, apply: {destiny: part}}"],
      "state_changes: [{set: a, value: '${ register.r.a }'}]",
    ),
    ...part([exec("t", "no_log: true, output: {a: b}")], "output: {a: {type: string}}"),
  }],
  ["unknown_name", task("", "a: 'cd ${HOME:-/}'")],
  ["migration_gap", manifest("1", "2")],
  ...["^1", "~1", ">=1", "1.x", "*"].map((ref) =>
    ["ref_range_not_allowed", manifest("", `destiny: [{name: a, ref: '${ref}'}]\n`)] as const
  ),
  ["module_unknown", scenario(["{module: core.file.there, params: {}}"])],
  ["module_unknown", scenario(["{module: acme.db.there, params: {}}"])],
  ["module_param_invalid", file("path: relative")],
  ["mode_not_a_string", file("path: /a, mode: 0644")],
  ["template_invalid", file("path: /a", "{{ if }}")],
  ["template_invalid", file("path: /a", "{{ .Values.a }}")],
  ["template_function_unknown", file("path: /a", '{{ env "HOME" }}')],
  ["warning vars_collision", { ...task("vars: {a: 1}"), "scenario/go/vars.yml": "a: 2" }],
  [
    "warning enum_literal_unknown",
    scenario([noop("t", "when: input.x == 'b'")], "input: {x: {type: string, enum: [a]}}"),
  ],
  [
    "warning enum_value_unused",
    scenario([noop("t", "when: input.x == 'b'")], "input: {x: {type: string, enum: [a, b, c]}}"),
  ],
  ["warning state_match_missing", scenario([], "state_changes: [{remove: a}]")],
  ["warning state_changes_deprecated", scenario([], "state_changes: {sets: {a: 1}}")],
  ["warning file_unused", { ...scenario([]), "essence/_default.yml": "a: 1" }],
];

Deno.test("S70 S71: lint() reports each problem with its code, and no other finding", () => {
  const wrong = CASES.flatMap(([code, files]) => {
    const found = findingsIn(files);
    const codes = found.map((each) =>
      each.severity === "warning" ? `warning ${each.code}` : each.code
    );
    return codes.join() === code ? [] : { code, files, found: found.map(formatFinding) };
  });
  deepStrictEqual(wrong, []);
});

Deno.test("lint() reports all errors with line, column and advice, for any line ending", () => {
  const files = scenario([
    'module: core.file.present\n  wen: true\n  params:\n    path: "/${ input.prot }"\n    content: |\n      one\n      two ${ 1 + inptu.port }',
  ], "input: {port: {type: integer}}");
  for (const text of [files[MAIN] ?? "", `\ufeff${files[MAIN]?.replaceAll("\n", "\r\n")}`]) {
    deepStrictEqual(findingsIn({ ...files, [MAIN]: text }).map(formatFinding), [
      `${MAIN}:4:3: error unknown_key: Unknown key "wen": did you mean "when"?`,
      `${MAIN}:6:16: error unknown_name: There is no "input.prot" here: did you mean "port"?`,
      `${MAIN}:9:18: error unknown_name: There is no "inptu" here: did you mean "input"?`,
    ]);
  }
});

Deno.test("lint() rejects small files that would expand without limit", () => {
  const levels = Array.from({ length: 30 }, (_, level) => level);
  const includes = levels.map((
    level,
  ) => [`scenario/${level}.yml`, `- include: ${level + 1}.yml\n`.repeat(2)]);
  const doubling = findingsIn({
    ...scenario(["include: 0.yml"]),
    ...Object.fromEntries(includes),
    "scenario/30.yml": "[]",
  });
  ok(doubling.some(({ code }) => code === "limit_exceeded"));
  const aliases = levels.map((level) => `a${level + 1}: &a${level + 1} [*a${level}, *a${level}]`);
  match(
    findingsIn({ "service.yml": `a0: &a0 x\n${aliases.join("\n")}` })[0]?.message ?? "",
    /aliases expand to more than/,
  );
  for (const opening of ["(", "[", "f(", "{1:", "a[", "a.b(", "a?"]) {
    for (const depth of [60, 4000]) {
      deepStrictEqual(
        findingsIn(task(`when: '${opening.repeat(depth)}'`)).map(({ code }) => code),
        ["expression_invalid"],
      );
    }
  }
});

Deno.test("lint() does not treat a task file named service.yml as a manifest", () => {
  deepStrictEqual(
    findingsIn({ ...part(["{include: service.yml}"]), "part/tasks/service.yml": "[]" }),
    [],
  );
});

Deno.test("lint() suggests replacements for the syntax of other tools", () => {
  for (
    const [keys, way] of [
      ["notify: restart", /"onchanges"/],
      ["ignore_errors: true", /failed_when: false/],
      ["when: true and false", /&&/],
      ["when: input.x is defined", /has\(/],
      ["timeout: 30", /"30s"/],
      ["loop: [a, b]", /with "items"/],
      ["onchanges: r", /in \[ \]/],
    ] as const
  ) match(findingsIn(task(keys)).map(formatFinding).join(), way);
});
