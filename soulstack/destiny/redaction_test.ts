// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, ok } from "node:assert/strict";
import { REDACTED } from "../../lib/base/redact.ts";
import { TaskStatus } from "../../proto/gen/soul/keeper_pb.ts";
import { moveSecretPaths } from "./redaction.ts";
import {
  noop,
  orderOf,
  part,
  type Play,
  play,
  playOrder,
  scenario,
  type Sources,
} from "./testing.ts";

const VAULT = {
  "a/shop": { user: "shop", password: "Xk29" },
  "a/blog": { user: "blog", password: "Bw72" },
};
const DB = "'vault:a/shop'";
const INPUT = `input:
  site: {type: string, default: shop}
  pin: {type: string, secret: true, default: '7'}
  fetched: {type: string, default: 'vault:a/shop#user'}
  users: {type: array, default: [{name: shop, pin: x}], items: {type: object, properties: {name: {type: string}, pin: {type: string, secret: true}}}}
`;

/** A task whose parameter is one expression. Its name says whether it must be secret. */
function uses(name: "secret" | "public", expression: string, keys = ""): string {
  return noop(name, keys, `v: "\${ ${expression} }"`);
}

function checkSecrecy(files: Sources, options: Play = {}): void {
  const answer = () => ({
    registerData: { stdout: "shop", content: "shop", path: "/shop", sha256: "ab", exit_code: 0 },
  });
  const { requests, end } = play(files, { vault: VAULT, answer, ...options });
  const tasks = requests.flatMap(({ tasks }) => tasks).filter(({ name }) =>
    /^(?:secret|public)$/.test(name)
  );
  ok(tasks.length > 1 && end.kind === "commit");
  deepStrictEqual(
    tasks.map(({ params, noDiff }, index) => [index, params, noDiff ? "secret" : "public"]),
    tasks.map(({ params, name }, index) => [index, params, name]),
  );
}

Deno.test("a task is secret by what it reads from the input, not by a word that a secret has", () => {
  checkSecrecy(
    scenario([
      noop("secret", "", `v: ${DB}`),
      noop("public", "", "v: /srv/shop.py"),
      uses("public", "input.site"),
      uses("secret", "input.pin"),
      uses("secret", "int(input.pin) + 1"),
      uses("secret", "input.fetched"),
      uses("secret", "{input.pin: true}"),
      uses("public", "input.users.map(u, u.name)"),
      uses("secret", "input.users"),
      uses("public", "has(input.pin) ? 'on' : 'off'"),
      uses("public", "item.name", "loop: {items: '${ input.users }'}"),
      uses("secret", "item.pin", "loop: {items: '${ input.users }'}"),
      uses("secret", "key", "loop: {items: '${ {input.pin: true} }', index_as: key}"),
      uses("secret", "incarnation.spec.input.pin"),
      uses("public", "incarnation.spec.input.site"),
    ], INPUT),
    { spec: { input: { site: "shop", pin: "8" } } },
  );
});

Deno.test("a secret stays one through variables, essence and templates", () => {
  const rendered = (name: string, template: string) =>
    `{name: ${name}, module: core.file.rendered, params: {path: /${template}, template: templates/${template}.tmpl}}`;
  const own = `vars: {app: {name: shop, db: ${DB}}}`;
  checkSecrecy({
    ...scenario(
      [
        uses("secret", "vars.app.db.user", own),
        uses("public", "vars.app.name", own),
        `{${own}, block: [${
          uses("secret", "vars.url", "vars: {url: 'db://${ vars.app.db.user }'}")
        }]}`,
        uses("secret", "vars.pin"),
        uses("secret", "compute.second"),
        uses("public", "compute.site"),
        uses("secret", "essence.db.user"),
        uses("public", "essence.db.host"),
        rendered("public", "site"),
        rendered("secret", "pin"),
        rendered("secret", "var"),
        rendered("secret", "essence"),
      ],
      `${INPUT}compute: {first: ${DB}, second: '\${ compute.first.user }', site: '\${ input.site }'}`,
    ),
    "scenario/go/vars.yml": "pin: 'x${ input.pin }'",
    "essence/_default.yaml": "db: {host: shop, user: 'vault:a/shop#user'}",
    "templates/site.tmpl": "{{ .input.site }} {{ .essence.db.host }}",
    "templates/pin.tmpl": "{{ range .input.users }}{{ .pin | sha1sum }}{{ end }}",
    "templates/var.tmpl": "{{ .vars.pin }}",
    "templates/essence.tmpl": "{{ toJson .essence }}",
  });
});

Deno.test("a secret stays one through results and destinies", () => {
  const run = (name: string, keys: string, args = "") =>
    `{module: core.exec.run, register: ${name}, params: {cmd: a, args: [${args}]}, ${keys}}`;
  const output =
    "output: {own: '${ input.own }', given: '${ input.given }', site: '${ input.site }'}";
  const fields = "{own: {type: string, secret: true}, given: {type: string}, site: {type: string}}";
  checkSecrecy({
    ...scenario([
      run("plain", ""),
      run("quiet", "no_log: true"),
      run("informed", "", "'vault:a/shop#user'"),
      "{module: core.file.read, register: key, params: {path: /key}}",
      "{module: core.file.present, register: conf, params: {path: /shop, content: 'vault:a/shop#user'}}",
      uses("public", "register.plain.stdout"),
      uses("secret", "register.quiet.stdout"),
      uses("secret", "registers.informed[soulprint.self.sid].stdout"),
      uses("public", "register.informed.exit_code"),
      uses("secret", "register.key.content"),
      uses("public", "register.conf.path + register.conf.sha256"),
      "{register: inner, apply: {destiny: part, input: {own: shop, given: 'vault:a/shop#user', site: shop}}}",
      uses("secret", "register.inner.own"),
      uses("secret", "register.inner.given"),
      uses("public", "register.inner.site"),
    ]),
    ...part(
      [
        uses("secret", "input.own"),
        uses("secret", "input.given"),
        uses("public", "input.site", output),
      ],
      `input: ${fields}\noutput: ${fields.replace(", secret: true", "")}`,
    ),
  });
});

Deno.test("the content of a world-readable file is masked, but is a secret only if the task says so", () => {
  const read = (name: string, params = "", keys = "") =>
    `{module: core.file.read, register: ${name}, params: {path: /a, ${params}}, ${keys}}`;
  const answer = () => ({ registerData: { content: "web-4711", world_readable: true } });
  checkSecrecy(
    scenario([
      read("plain"),
      read("declared", "secret: true"),
      read("quiet", "", "no_log: true"),
      uses("public", "register.plain.content"),
      uses("secret", "register.declared.content"),
      uses("secret", "register.quiet.content"),
    ]),
    { answer },
  );
  const print = "{module: core.debug.print, params: {v: '${ register.plain.content }'}}";
  const { params } = play(scenario([read("plain"), print]), { answer });
  deepStrictEqual(params.at(-1), { v: REDACTED });
});

Deno.test("a secret that a run stores in the state stays one in later runs, and after a migration", () => {
  const changes = `state_changes:
  - {set: site, value: '\${ input.site }'}
  - {set: db, value: {host: shop, user: 'vault:a/shop#user'}}`;
  const { end } = play(scenario([], INPUT + changes), { vault: VAULT });
  ok(end.kind === "commit" && end.state);
  const { state, secretPaths = [] } = end;
  deepStrictEqual(secretPaths, [["db", "user"]]);
  const order = orderOf(
    scenario(["site", "db.host", "db.user"].map((path) => uses("public", `state.${path}`))),
    { state },
  );
  const { requests } = playOrder({
    ...order,
    what: { ...order.what, secretPaths } as typeof order.what,
  });
  deepStrictEqual(requests.flatMap(({ tasks }) => tasks.map(({ noDiff }) => noDiff)), [
    false,
    false,
    true,
  ]);
  deepStrictEqual(moveSecretPaths(state, secretPaths, { site: "shop", login: "shop" }), [[
    "login",
  ]]);
});

function siteWith(argument: string): Sources {
  const db = "vars: {db: \"${ vault('a/' + input.site) }\"}";
  const files = scenario([
    `{module: core.file.present, register: conf, ${db}, params: {path: '/\${ ${argument} }', content: '\${ vars.db.password }'}}`,
    `{name: restart, module: core.exec.run, onchanges: [conf], ${db}, params: {cmd: restart, args: ['\${ ${argument} }']}}`,
  ], "input: {site: {type: string}}");
  return { ...files, "service.yml": `${files["service.yml"]}\nvault_scope: [a/*]` };
}

/** The file has changed and the restart fails, or both succeed without a change. */
function runSite(files: Sources, site: string, more: Play & { fails?: true }) {
  const { journal, reports } = play(files, {
    vault: VAULT,
    input: { site },
    answer: ({ name }) =>
      more.fails ? { status: name === "restart" ? TaskStatus.FAILED : TaskStatus.CHANGED } : {},
    ...more,
  });
  const hasRestarted = reports.some(({ name, status }) => name === "restart" && status === "ok");
  return { journal, hasRestarted, open: journal.get("a") ?? [] };
}

for (const argument of ["input.site", "vars.db.user"]) {
  Deno.test(`the failed restart of ${argument} is finished only for its site, also with a new password`, () => {
    const files = siteWith(argument);
    const failed = runSite(files, "shop", { fails: true });
    doesNotMatch(JSON.stringify(failed.open), /shop|Xk29/);
    const other = runSite(files, "blog", { journal: failed.journal });
    deepStrictEqual([other.hasRestarted, other.open], [false, failed.open]);
    const vault = { "a/shop": { user: "shop", password: "start" } };
    const repeated = runSite(files, "shop", { journal: other.journal, vault });
    deepStrictEqual([repeated.hasRestarted, repeated.open], [true, []]);
  });
}
