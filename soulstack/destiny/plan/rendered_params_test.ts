// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert";
import { exec, member, part, type Play, play, refused, scenario } from "../testing.ts";

const SECTIONS = `input: {none: {type: string, default: ""}, bits: {type: integer, default: 0640}}
compute: {old: "/computed/\${ input.none }", folder: /srv/}`;

function refusalOf(task: string, options?: Play): string {
  return refused(() =>
    play({
      ...scenario([exec("first", "register: first"), task], SECTIONS),
      ...part([remove("${ input.path }")], "input: {path: {type: string}}"),
      "scenario/go/vars.yml": 'old: "/vars/${ input.none }"\nbits: 0600',
      "essence/_default.yaml": "old: /essence/${ '' }\nbits: 02775",
    }, options)
  );
}

function remove(path: string, keys = ""): string {
  return `{module: core.directory.absent, params: {path: "${path}", recursive: true}, ${keys}}`;
}

Deno.test("an empty path segment is refused before the run, however the path is built", () => {
  for (
    const task of [
      ...[
        "/srv/${ input.none }",
        "/srv/${ input.none }/cache",
        "/srv/${ input.none }${ input.none }/",
        "${ input.none }/data",
        "${ compute.folder }${ input.none }",
        "${ '/srv/' + input.none }",
        "/srv/${ input.none + '/cache' }",
        "${ ['/srv', input.none].join('/') }",
        "${ '/srv/%s'.format([input.none]) }",
        "${ '/srv/NAME'.replace('NAME', input.none) }",
        "${ vars.old }",
        "${ compute.old }/cache",
        "${ essence.old + '/cache' }",
      ].map((path) => remove(path)),
      remove("${ item }", `loop: {items: "\${ ['a', ''].map(name, '/srv/' + name) }"}`),
      remove("${ vars.own.trim() }", 'vars: {own: "/srv/${ input.none }\\n"}'),
      '{apply: {destiny: part, input: {path: "/srv/${ input.none }"}}}',
      '{module: core.directory.present, params: {path: "${ input.none }/"}}',
      '{module: core.file.symlink, params: {path: /now, target: "releases/${ input.none }"}}',
      '{module: core.file.present, params: {path: "${ vars.old }/a", content: "${ register.first.stdout }"}}',
      '{module: core.exec.run, params: {cmd: list, args: ["/srv/${ input.none }"]}}',
      '{module: ansible.builtin.file, params: {name: "/srv/${ input.none }"}}',
      '{module: ansible.builtin.find, params: {paths: ["logs/${ input.none }"]}}',
    ]
  ) match(refusalOf(task), /path_segment_empty: .*<empty>/, task);
});

Deno.test("an empty value that leaves every segment whole is accepted", () => {
  for (
    const task of [
      ...[
        "/computed/",
        "${ compute.folder }",
        "${ compute.folder }/app/",
        "/srv/app${ input.none }",
        "${ vars.old }app",
        "${ input.none == '' ? '/srv/usual' : '/srv/' + input.none }",
        "${ '/srv/app'.split('/').join('/') }",
      ].map((path) => remove(path)),
      remove("${ vars.old }", `when: "input.none != ''"`),
      '{module: core.file.present, params: {path: "${ input.none }/etc/a", content: "${ vars.old }"}}',
      '{module: ansible.builtin.uri, params: {url: "https://example.org/${ input.none }"}}',
      `{block: [{module: core.debug.print, params: {path: "/srv/\${ input.none }"}}, ${
        remove("${ compute.folder }")
      }]}`,
    ]
  ) strictEqual(refusalOf(task), "", task);
});

Deno.test("a task whose path has an empty result fails without being sent", () => {
  for (
    const task of [
      remove("/srv/${ register.old.stdout.trim() }"),
      '{module: core.file.present, params: {path: "${ register.old.stdout.trim() }/a"}}',
    ]
  ) {
    const { trace, end, reports } = play(scenario([exec("list", "register: old"), task]), {
      answer: () => ({ registerData: { stdout: "\n" } }),
    });
    deepStrictEqual([trace, end.kind, reports[1]?.faults[0]?.code], [
      "a:list",
      "lock",
      "path_segment_empty",
    ]);
  }
});

Deno.test("the refusal of a path names a line end, and no secret", () => {
  match(refusalOf(remove("/srv/${ 'a' }\\n")), /without a line end/);
  const task = remove("${ '/' + vault('a/b#c').upperAscii() + '/' + input.none + '/a' }");
  const refusal = refusalOf(task, { vault: { "a/b": { c: "marked" } } });
  match(refusal, /path_segment_empty/);
  doesNotMatch(refusal, /marked/i);
});

Deno.test("a mode that has lost its leading zero does not reach an Ansible module", () => {
  const chmod = (value: string, item = "1") =>
    `{module: ansible.builtin.file, loop: {items: [${item}]}, params: {mode: "\${ ${value} }"}}`;
  const modes =
    "40 400 420 440 444 500 511 550 555 600 620 640 644 660 664 700 711 750 755 775 777 1777 2750 2775 4755"
      .split(" ");
  for (
    const task of [
      ...modes.map((mode) => chmod("item", `0${mode}`)),
      ...["0420", "input.bits", "vars.bits", "essence.bits"].map((name) => chmod(name)),
      "{module: core.ansible.run, params: {module: a.b.c, args: {directory_mode: 0420}}}",
    ]
  ) match(refusalOf(task), /mode_not_a_string/, task);
  for (
    const item of [
      "'0750'",
      "0o777",
      "0o620",
      "0o750",
      "0o644",
      "0o640",
      "0o2775",
      "0o1777",
      "4",
      "u+x",
    ]
  ) {
    strictEqual(refusalOf(chmod("item", item)), "", item);
  }
  strictEqual(refusalOf(chmod("512 - item")), "");
  for (const bits of [511n, 750n]) {
    match(refusalOf(chmod("input.bits"), { input: { bits } }), /mode_not_a_string/);
  }
  const hosts = [{ ...member("a"), traits: { bits: 0o777n } }];
  strictEqual(refusalOf(chmod("soulprint.self.traits.bits"), { hosts }), "");
});

Deno.test("a removal tells agents of any version to keep dependent packages, unless the task allows it", () => {
  const files = scenario(
    ["", "allow_remove: true", "allow_remove: false"].map((consent) =>
      `{module: core.pkg.absent, params: {name: a, ${consent}}}`
    ),
  );
  const sent = (line: string) =>
    play({ ...files, "service.yml": `${files["service.yml"]}\n${line}` }).params.map((each) =>
      each?.allow_remove
    );
  deepStrictEqual(sent(""), [false, true, false]);
  deepStrictEqual(sent("protect_dependents: false"), [false, true, false]);
});
