// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { lint } from "../lint/lint.ts";
import { Findings, startOf } from "../finding.ts";
import { unpack } from "../modules/ansible_archive.ts";
import type { RoleJournal } from "../modules/ansible_owed.ts";
import type { OpenEntries } from "../plan/journal_entry.ts";
import { type Files, Sources } from "./sources.ts";
import { isStaticFolder, StaticFile } from "./static_files.ts";
import { orderOf, play, playOrder, refused, scenario, type Texts } from "../testing.ts";
import { packRole } from "./role_bundle.ts";

const MAIN = "roles/web/tasks/main.yml";

function filesOf(texts: Texts, params = "name: web"): Files {
  const all = {
    "destiny.yml": "name: part",
    "tasks/main.yml": `- {module: core.ansible.role, params: {${params}}}`,
    [MAIN]: "[]",
    ...texts,
  };
  return new Map(
    Object.entries(all).map(([path, text]) => [
      path,
      path.startsWith("roles/")
        ? new StaticFile(text.length, false, () => new TextEncoder().encode(text))
        : text,
    ]),
  );
}

const [REFUSED, MAY_FAIL, DIFFERS] = [
  "error ansible_role_unsupported",
  "warning ansible_role_unsupported",
  "warning ansible_role_differs",
];

const OPTIONAL = {
  "roles/web/defaults/main.yml": "web_firewall: no\nweb_peers: []",
  [MAIN]: "- {include_tasks: b.yml, when: [web_firewall | bool, is_new]}",
  "roles/web/tasks/b.yml": "- include_role: {name: my.tools.firewall}",
};
const PEERS = "{% if web_peers | length > 0 -%}\n{{ hostvars[a].ansible_eth0 }}\n";

const CASES: readonly (readonly [finding: string, files: Texts, params?: string])[] = [
  ["", OPTIONAL],
  ["warning ansible_role_missing", OPTIONAL, "name: web, vars: {web_firewall: true}"],
  ["warning ansible_role_missing", { ...OPTIONAL, "group_vars/all.yml": "web_firewall: true" }],
  ["warning ansible_role_missing", {
    ...OPTIONAL,
    [MAIN]: "- {include_tasks: b.yml, when: web_firewall or is_new}",
  }],
  ["", { ...OPTIONAL, "roles/web/templates/a.j2": PEERS }],
  [DIFFERS, {
    ...OPTIONAL,
    "roles/web/templates/a.j2": `${PEERS}{% else %}\n{{ hostvars[a].ansible_eth0 }}`,
  }],
  [REFUSED, { [MAIN]: "- {command: a, delegate_to: db1}" }],
  [REFUSED, { [MAIN]: "- {command: a, delegate_to: db1, vars: {a: !unsafe b}}" }],
  [REFUSED, {
    [MAIN]: "- block: [{import_tasks: b.yml}]",
    "roles/web/tasks/b.yml": "- ansible.builtin.reboot:",
  }],
  [REFUSED, {
    "roles/web/meta/main.yml": "dependencies: [{role: b}]",
    "roles/b/tasks/main.yml": "- fetch: src=a",
  }],
  [REFUSED, { [MAIN]: "- pause: {prompt: Continue}" }],
  [REFUSED, { [MAIN]: "- my.tools.a: {}" }],
  [REFUSED, {
    [MAIN]: "- {import_tasks: b.yml, when: is_old}",
    "roles/web/tasks/b.yml": "- my.tools.a: {}",
  }],
  [REFUSED, { "roles/web/handlers/main.yml": "- my.tools.a: {}" }],
  [DIFFERS, { [MAIN]: "- command: a {{ lookup('own_secrets', 'b') }}" }],
  [MAY_FAIL, { [MAIN]: "- {block: [{command: a, delegate_to: db1}], when: is_replica}" }],
  [MAY_FAIL, { [MAIN]: "- {command: a, delegate_to: '{{ primary }}'}" }],
  [MAY_FAIL, { "roles/web/handlers/main.yml": "- reboot:" }],
  [MAY_FAIL, { [MAIN]: "- reboot:" }, "name: web, tasks_from: other"],
  [MAY_FAIL, { [MAIN]: "- {meta: end_host, when: is_current}\n- reboot:" }],
  [DIFFERS, { [MAIN]: "- {command: a, delegate_to: localhost}" }],
  [DIFFERS, { [MAIN]: "- {command: a, run_once: yes}" }],
  [DIFFERS, { "roles/web/templates/a.j2": "{{ hostvars[a].ansible_eth0 }}\n".repeat(39) }],
  ["", { "roles/web/templates/a.j2": "{% for host in groups['all'] %}" }],
  ["", { [MAIN]: "- {command: a, run_once: yes}" }, "name: web, accept_differences: run_once"],
  [REFUSED, { [MAIN]: "- {debug: {msg: '{{ a | my.tools.b }}'}, no_log: true}" }],
  ["error module_param_invalid", {}, "name: web, accept_differences: [all]"],
  ["", {
    [MAIN]: "- pause: seconds=1\n- include_role: {name: web}\n- debug: msg={{ user.groups[0] }}",
  }],
  ["", {
    [MAIN]: "- my.tools.a: {}",
    "requirements.yml": "collections: [{name: my.tools, version: ==1.0.0}]",
  }],
  ["", { "requirements.yml": "- src: my.role" }],
  ["error ansible_collection_unpinned", { "requirements.yml": "collections: [my.tools]" }],
  ["error ansible_collection_unpinned", {
    "collections/requirements.yml": "collections: [{name: my.tools, version: '>=1.0.0'}]",
  }],
  ["error ansible_role_missing", {}, "name: wep"],
  ["error ansible_role_missing", { "roles/web/meta/main.yml": "dependencies: [gone]" }],
  ["error module_param_invalid", {}, "name: ../web"],
  ["error module_param_invalid", {}, "name: web, bundle: {}"],
  ["error module_param_invalid", {}, "name: web, vars: {a: [{b: 0644}]}"],
  ["error module_param_invalid", {}, "name: web, vars: {a: no}"],
  ["", {}, "name: web, vars: {a: 'no', b: '0644', c: false}"],
  ["error limit_exceeded", { "roles/web/files/a": "a".repeat(6 << 20) }],
];

Deno.test("the linter refuses what cannot work in a role, and warns if the task may never run", () => {
  for (const [index, [expected, texts, params]] of CASES.entries()) {
    const { findings } = lint(filesOf(texts, params));
    strictEqual(
      findings.map(({ severity, code }) => `${severity} ${code}`).join(),
      expected,
      `case ${index}: ${JSON.stringify(findings)}`,
    );
  }
});

Deno.test("a host gets only the roles that its role may use", () => {
  const sent = (name: string) => {
    const files = filesOf({
      [MAIN]: `- include_role: {name: "${name}"}`,
      "roles/web/molecule/a.yml": "",
      "roles/a/tasks/main.yml": "",
      "roles/b/tasks/main.yml": "",
    });
    const { bundle: { archive } } = packRole(new Sources(files), ["."], {
      name: "web",
      place: startOf(MAIN),
      runsMain: true,
    }, new Findings());
    return unpack(Uint8Array.fromBase64(archive)).map(({ path }) => path.split("/")[1]).sort();
  };
  deepStrictEqual(sent("a"), ["a", "web"]);
  deepStrictEqual(sent("{{ other }}"), ["a", "b", "web"]);
});

Deno.test("a destiny in a folder named roles stays a destiny", () => {
  const paths = new Set(["service.yml", MAIN]);
  strictEqual(isStaticFolder("roles/web/tasks", (path) => paths.has(path)), true);
  paths.add("roles/web/destiny.yml");
  strictEqual(isStaticFolder("roles/web/tasks", (path) => paths.has(path)), false);
});

Deno.test("a run refuses a variable's key that Ansible would evaluate, and a missing role", () => {
  const refusalOf = (params: string) => {
    const what = lint(filesOf({}, params)).destinies.get(".");
    return refused(() => what && playOrder({ ...orderOf(scenario([])), what }));
  };
  strictEqual(refusalOf("name: \"${ 'web' }\", vars: {a: [{b: c}]}"), "");
  match(refusalOf("name: \"${ 'gone' }\""), /There is no role "gone"/);
  for (const key of ["{{ b }}", "__ansible_vault"]) {
    match(refusalOf(`name: web, vars: {a: [{'${key}': c}]}`), /which Ansible would evaluate/);
  }
});

Deno.test("an action plug-in as a module is refused before the first task of a run that reaches it", () => {
  const refusalOf = (task: string) =>
    refused(() => play(scenario([`{module: ansible.builtin.${task}}`])));
  match(refusalOf("template, params: {}"), /ansible_action_plugin: .* use core.file.rendered/);
  for (
    const task of [
      "template, params: {}, when: 1 > 2",
      "template, params: {}, tags: [never]",
      "copy, params: {remote_src: true}",
    ]
  ) {
    strictEqual(refusalOf(task), "");
  }
});

Deno.test("an agent without roles is reported as too old", () => {
  const what = lint(filesOf({})).destinies.get(".");
  ok(what);
  const error = {
    code: "ansible.unknown_module",
    message: 'Module "core.ansible.role" is unknown',
  };
  const { reports } = playOrder({ ...orderOf(scenario([])), what }, {
    answer: () => ({ status: TaskStatus.FAILED, error }),
  });
  match(reports[0]?.faults[0]?.message ?? "", /too old for core.ansible.role: upgrade/);
});

const OWED = {
  changed: [],
  notified: [{ task: "t", subject: "s", handler: "restart" }],
  unfinished: [],
};

function applyRole(params: string, journal: OpenEntries, status: TaskStatus, corrects = false) {
  const what = lint(filesOf({}, `name: web, ${params}`)).destinies.get(".");
  ok(what);
  let sent: RoleJournal | undefined;
  const played = playOrder({ ...orderOf(scenario([])), what, journal }, {
    answer({ params }) {
      sent = Object(params?.journal);
      const corrected = corrects ? sent?.others.map(({ subject }) => subject) : [];
      const outcome = { owed: OWED, corrected };
      return {
        status,
        registerData: status === TaskStatus.TIMED_OUT ? {} : { journal: JSON.stringify(outcome) },
      };
    },
  });
  ok(sent);
  return { sent, journal: played.journal, entries: played.journal.get("a") ?? [] };
}

Deno.test("the journal entry of a role has its handlers, which other variables finish only if the host says so", () => {
  const { journal, entries } = applyRole("vars: {port: 0}", new Map(), TaskStatus.FAILED);
  deepStrictEqual(
    entries.map(({ kind, roles }) => [kind, roles?.[0]?.notified, roles?.[0]?.records]),
    [["role", OWED.notified, []]],
  );
  const same = applyRole("vars: {port: 0}", journal, TaskStatus.OK);
  deepStrictEqual([same.sent.own[0]?.notified, same.entries], [OWED.notified, []]);
  const other = applyRole("vars: {port: 80}", journal, TaskStatus.OK);
  deepStrictEqual([other.sent.own, other.entries[0]?.roles?.[0]?.notified], [[], OWED.notified]);
  deepStrictEqual(applyRole("vars: {port: 80}", journal, TaskStatus.OK, true).entries, []);
  deepStrictEqual(applyRole("vars: {port: 0}", new Map(), TaskStatus.OK).sent.own, []);
});

Deno.test("the host's record of a role is read only after a lost result, or for an entry of 0.6.0", () => {
  const lost = applyRole("", new Map(), TaskStatus.TIMED_OUT);
  deepStrictEqual(applyRole("", lost.journal, TaskStatus.OK).sent.own[0]?.records, [
    lost.sent.record,
  ]);
  const released = lost.entries.map(({ roles: _, subjects = [], ...entry }) => ({
    ...entry,
    subjects: subjects.map(({ text, base = "" }) => ({ text, hash: base, written: "0" })),
  }));
  const next = applyRole("vars: {a: 1}", new Map([["a", released]]), TaskStatus.OK);
  deepStrictEqual([next.sent.own[0]?.isOnHost, next.entries], [true, []]);
});
