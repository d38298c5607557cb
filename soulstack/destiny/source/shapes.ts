// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the allowed YAML keys of every kind of source file: service, destiny, scenario, tasks and
 * others.
 *
 * @module
 */

import {
  condition,
  count,
  flag,
  type Form,
  list,
  map,
  record,
  type Shape,
  text,
} from "../document/shape.ts";

function form(pattern: RegExp, advice: string, code = "name_invalid_format"): Form {
  return { pattern, code, advice };
}

const NAME = form(/^[a-z][a-z0-9-]*$/, 'a name such as "web-cache"');

const SCENARIO_NAME = form(/^[a-z][a-z0-9_-]*$/, 'a name such as "add_user" or "rotate-logs"');

/** The name format of registers and loop variables. */
export const IDENTIFIER = form(/^[a-z][a-z0-9_]*$/, 'a name such as "add_user"');

/** The name format of `vars` and `compute` entries. */
export const VARIABLE = form(/^(?!__)[A-Za-z_]\w*$/, 'a name such as "data_dir"');

/** The name format of a coven (host label). */
export const COVEN = form(
  /^(?=.{1,63}$)[a-z][a-z0-9]*(-[a-z0-9]+)*$/,
  'a coven such as "eu-west", of at most 63 characters',
);

const CUSTOM_MODULE = text(
  "the name of a custom module",
  form(
    /^[a-z][a-z0-9-]*\.[a-z][a-z0-9-]*$/,
    '"namespace.module"',
    "required_module_invalid_format",
  ),
);

const REF = text(
  "a tag or a branch",
  form(
    /^(?![-=/])(?!.*\.\.)(?!v?[\d.]+\.[xX]$)[^\s~^<>*?:|,[\\]+$/,
    'an exact tag or branch, such as "v1.2.0"',
    "ref_range_not_allowed",
  ),
);
const DIGEST = text(
  "the digest of its executable",
  form(/^(?:sha256:)?[\da-fA-F]{64}$/, "64 hexadecimal digits", "plugin_invalid"),
);
const PLUGINS = list(
  "plug-in modules",
  record(
    {
      name: CUSTOM_MODULE,
      sha256: { ...DIGEST, types: ["string", "object"], keys: { amd64: DIGEST, arm64: DIGEST } },
      path: text("its executable on the host", form(/^\//, "an absolute path", "plugin_invalid")),
      git: text("the repository that has its executables in dist/"),
      ref: REF,
    },
    "name",
    "sha256",
  ),
);
const STATE_PATH = text(
  "a path in the state",
  form(/^state\../, 'a path that begins with "state."'),
);
const FIELD_PATH = form(/^[^.\s$]+(\.[^.\s$]+){0,31}$/, 'a field of the state, such as "users"');
const NO_VERSION = { version: "the version is the git ref; remove the key and tag the commit" };
const IN_SCENARIO = "move it to scenario/NAME/main.yml";

const description = text("a human-readable description");
const input = map("the input fields", { ref: "field" });
const tasks = list("the tasks, in execution order", { ref: "task" });
const items: Shape = {
  types: ["string", "array", "object"],
  about: "a list, or a map in the order of its keys",
};
const as = text("the name of each item", IDENTIFIER);
const value: Shape = { about: "the value" };
const tag = text("a tag", form(/^\w[\w.:-]*$/, 'a tag such as "config"; write several as [a, b]'));
const failOnExitCode: Shape = {
  ...flag("always in effect: only failed_when and until accept a non-zero exit code"),
  inertIfFalse: 'to accept the exit code of a command, give it "failed_when"',
};
const protectDependents: Shape = {
  ...flag("always in effect: removing a package that others depend on needs allow_remove"),
  inertIfFalse: 'to remove dependent packages, give the task "allow_remove"',
};
const ansibleCollections = list(
  "the Ansible collections whose modules tasks use, besides ansible.builtin",
  text(
    "a collection",
    form(/^(?!core\.)[a-z]\w*\.[a-z]\w*$/, 'a name such as "community.general"'),
  ),
);
const vaultScope = list(
  "the secrets that vault() may read if the input chooses the path",
  text(
    "a path or a prefix",
    form(
      /^[\w@-][\w.@-]*(\/([\w@-][\w.@-]*|\{incarnation\}))*\/([\w@-][\w.@-]*|\{incarnation\}|\*)$/,
      'a path such as "secret/app/db", or a prefix such as "secret/app/{incarnation}/*"',
      "input_vault_scope_invalid",
    ),
  ),
);

/** The schema of a task. `task_keys.ts` checks which keys may be combined. */
export const TASK: Shape = {
  ...record({
    name: text("a human-readable name for the task"),
    module: text(
      "the module and the desired state",
      form(
        /^[a-z][\w-]*(\.[a-z][\w-]*){2}$/,
        '"namespace.module.state", such as "core.file.present"',
        "module_format_invalid",
      ),
    ),
    params: map("the parameters of the module"),
    include: text(
      "a file of tasks",
      form(/^\w[\w.-]*\.ya?ml$/, 'a file of the same folder, such as "install.yml"'),
    ),
    block: tasks,
    always: { ...tasks, about: "tasks that follow the block, also after a failure" },
    apply: record(
      { destiny: text("a destiny of service.yml", NAME), input: map("the input for the destiny") },
      "destiny",
    ),
    assert: record({
      that: list("conditions that must be true", condition("a condition")),
      message: text("the error message if a condition is false"),
    }, "that"),
    when: condition("the task is skipped unless this condition is true"),
    vars: map("values for this task"),
    loop: record({
      items,
      as,
      index_as: text("the name of the index or key", IDENTIFIER),
      when: condition("an item is skipped unless this condition is true"),
    }, "items"),
    register: text("the name of the result", {
      ...IDENTIFIER,
      code: "register_identifier_invalid",
    }),
    id: text("an ID that identifies the task in reports", {
      ...IDENTIFIER,
      code: "id_identifier_invalid",
    }),
    onchanges: list("runs only if one of these changed", text("a register")),
    onfail: list("runs only if one of these failed", text("a register")),
    require: {
      types: ["string", "array"],
      choices: ["all"],
      items: text("a register"),
      about: 'the tasks that all hosts must have finished first, or "all"',
    },
    tags: { ...tag, types: ["string", "array"], items: tag, about: "labels that select tasks" },
    changed_when: condition("overrides whether the task reports a change"),
    failed_when: condition("overrides whether the task failed"),
    retry: record({
      count: count("the maximum number of attempts", 1, 10_000),
      delay: { ...text("the delay between attempts"), example: "5s" },
      until: condition("retries stop when this condition is true"),
    }),
    timeout: { ...text("the timeout for one attempt"), example: "30s" },
    no_log: flag("parameters and result are shown nowhere"),
    output: map("fills the output of the destiny"),
    on: {
      types: ["string", "array"],
      choices: ["keeper"],
      items: text("a coven"),
      about: '"keeper", or covens that a host must all carry',
    },
    where: condition("a condition that selects the hosts"),
    serial: {
      types: ["integer", "string"],
      about: "the number or percentage of hosts per batch",
      range: [1, 1_000_000],
      form: form(
        /^(100|[1-9]\d?)%$|\$\{/,
        'a number, "1%" to "100%", or an expression',
        "value_out_of_range",
      ),
    },
    delegate_to: {
      types: ["string", "array"],
      items: text("a host or a coven"),
      about: "the hosts or covens that run the task for the current host",
    },
    run_once: flag("run only on the first host by SID"),
  }),
  refused: {
    parallel: "this key is not supported; tasks run in the order written",
    notify: 'give this task a "register", and name that under "onchanges" of a later one',
    rescue: 'give a task a "register", and name that under "onfail" of a later one',
    debug: 'write "module: core.debug.print"',
    ignore_errors: 'write "failed_when: false"',
    become: "all tasks run as the user of the agent",
    with_items: 'write "loop: { items: [a, b] }"',
    retries: 'write "retry: { count: 3 }"',
    until: 'move it under "retry", together with a "count"',
  },
};

const field = text("a field of the state", FIELD_PATH);
const match = condition("selects entries by elem, or by key and value");
const expect = { ...text("how many entries may match"), choices: ["any", "one", "at_most_one"] };

/** The schemas of the `state_changes` operations, by the key that identifies the operation. */
export const STATE_CHANGES = {
  set: record({ set: field, value }, "set", "value"),
  add: record(
    {
      add: field,
      value,
      key: text("its key in a map"),
      match,
      on_conflict: {
        ...text("the action if the entry already exists"),
        choices: ["skip", "replace", "error"],
      },
    },
    "add",
    "value",
  ),
  modify: record({ modify: field, match, patch: map("values by path"), expect }, "modify", "patch"),
  remove: record({ remove: field, match, expect }, "remove"),
  foreach: record(
    { foreach: items, as, do: list("operations", { ref: "state_change" }) },
    "foreach",
    "as",
    "do",
  ),
};

const move = record({ from: STATE_PATH, to: STATE_PATH }, "from", "to");

/** The schemas of migration steps, by the key that identifies the step. */
export const TRANSFORMS = {
  rename: record({ rename: move }, "rename"),
  move: record({ move }, "move"),
  set: record({ set: record({ path: STATE_PATH, value }, "path", "value") }, "set"),
  delete: record({ delete: record({ path: STATE_PATH }, "path") }, "delete"),
  foreach: record(
    { foreach: items, as, do: list("steps", { ref: "transform" }) },
    "foreach",
    "as",
    "do",
  ),
};

const SECTIONS = {
  input,
  compute: map("values computed once per run"),
  validate: list(
    "validation rules for the input",
    record({
      that: condition("a condition that must be true"),
      message: text("the error message if the condition is false"),
    }, "that"),
  ),
  state_changes: {
    ...list("the changes to the stored state after a successful run", { ref: "state_change" }),
    types: ["array", "object"],
  },
};

/** The schema of each kind of source file. */
export const FILES = {
  service: {
    ...record(
      {
        name: text("the name of the service", NAME),
        description,
        state_schema_version: count("starts at 1 and increases with each migration", 1, 999),
        state_schema: map("the state, in JSON Schema draft 7"),
        destiny: list(
          "the destinies that it applies",
          record(
            { name: text("its name", NAME), ref: REF, git: text("its repository") },
            "name",
            "ref",
          ),
        ),
        modules: list("custom modules", record({ name: CUSTOM_MODULE, ref: REF }, "name", "ref")),
        plugins: PLUGINS,
        fail_on_exit_code: failOnExitCode,
        protect_dependents: protectDependents,
        ansible_collections: ansibleCollections,
        lifecycle: record({
          auto_create: flag("creation runs a scenario"),
          auto_destroy: flag("removal runs a scenario"),
        }),
        vault_scope: vaultScope,
        revealable_secrets: {
          ...list("secrets that a web interface may show"),
          inert: "the Keeper never shows secrets, so read them from Vault",
        },
        certificate_rotation: {
          ...map("the scenario that renews certificates"),
          inert: "certificates are not renewed automatically, so run the scenario on a schedule",
        },
      },
      "name",
      "state_schema_version",
      "state_schema",
    ),
    refused: {
      ...NO_VERSION,
      tasks: IN_SCENARIO,
      steps: IN_SCENARIO,
      input: IN_SCENARIO,
      scenarios: "they are found in the folder scenario/",
    },
  },
  destiny: {
    ...record({
      name: text("the name of the destiny", NAME),
      description,
      input,
      output: map("the output fields", { ref: "field" }),
      fail_on_exit_code: failOnExitCode,
      protect_dependents: protectDependents,
      ansible_collections: ansibleCollections,
      required_modules: list("custom modules", CUSTOM_MODULE),
      plugins: PLUGINS,
      vault_scope: vaultScope,
    }, "name"),
    refused: { ...NO_VERSION, tasks: "move them to tasks/main.yml" },
  },
  scenario: {
    ...record(
      {
        name: text("the name of its folder", SCENARIO_NAME),
        description,
        create: flag("the scenario can create an incarnation"),
        extends: { ...text("takes the sections of covenant.yml"), choices: ["covenant"] },
        form: { ...map("the layout of an input form"), inert: "it is a hint for web forms" },
        ...SECTIONS,
        tasks,
      },
      "name",
      "tasks",
    ),
    refused: { ...NO_VERSION, vars: "move them to vars.yml next to this file" },
  },
  covenant: {
    ...record(SECTIONS),
    refused: { tasks: IN_SCENARIO, extends: "a covenant extends nothing" },
  },
  tasks,
  types: record({ types: map("fields by the name of their type", { ref: "field" }) }, "types"),
  stack: record({
    stack: list(
      "the layers of the essence",
      record({
        file: text("a file of essence/"),
        inline: map("values"),
        when: condition("the layer is skipped unless this condition is true"),
        optional: flag("the file may be missing"),
        foreach: items,
        as,
      }),
    ),
  }, "stack"),
  migration: record(
    {
      from_version: count("the schema version to migrate from", 1),
      to_version: count("the next schema version", 2),
      description,
      transform: list("its steps", { ref: "transform" }),
    },
    "from_version",
    "to_version",
    "transform",
  ),
} satisfies Record<string, Shape>;
