// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { unpack } from "../modules/ansible_archive.ts";
import type { InventoryVariable, RoleInventory } from "../modules/ansible_inventory.ts";
import type { RolePlay } from "../modules/ansible_role.ts";
import { StaticFile } from "../source/static_files.ts";
import { member, noop, type Play, play, refused, scenario, type Texts } from "../testing.ts";

const MAIN = "roles/web/tasks/main.yml";
const TWO = { hosts: [member("a", "web-servers"), member("b")] };
const BY_AGENT: Play = { hosts: [{ ...member("a"), connection: { kind: "agent" } }] };

function role(params = "", keys = "", name = "web"): string {
  return `{module: core.ansible.role, params: {name: ${name}, ${params}}, ${keys}}`;
}

function apply(texts: Texts, options: Play = {}, tasks = [role()]) {
  const files = Object.entries({ [MAIN]: "[]", ...texts }).map(([path, text]) => [
    path,
    new StaticFile(text.length, false, () => new TextEncoder().encode(text)),
  ]);
  return play({ ...scenario([noop("first"), ...tasks]), ...Object.fromEntries(files) }, options);
}

function sentPlay(...args: Parameters<typeof apply>): RolePlay {
  const sent = apply(...args).requests.filter(({ sid }) => sid === "a").flatMap(({ tasks }) =>
    tasks
  );
  return Object(sent.at(-1)?.params?.play);
}

function inventoryWith(
  variables: Record<string, Partial<InventoryVariable> | string>,
  unreadFiles: string[] = [],
): RoleInventory {
  const of = (sid: string) => ({
    unreadFiles,
    variables: new Map(
      Object.entries(variables).map(([name, each]) => [name, {
        toYaml: () => typeof each === "string" ? JSON.stringify(each) : `${name}-of-${sid}`,
        ...typeof each === "object" && each,
      }]),
    ),
  });
  return { groups: [], hosts: new Map(["a", "b"].map((sid) => [sid, of(sid)])) };
}

const PEERS = {
  [MAIN]:
    "- set_fact: {key: 1}\n- template: {src: \"etc/{{ 'a.j2' if x else 'b.j2' }}\", dest: /a}",
  "roles/web/templates/etc/a.j2":
    "{% for h in ansible_play_hosts %}\n{% if h != inventory_hostname %}\n{{hostvars[h].key}}\n{% endif %}{% endfor %}",
};
const ENCRYPTED = {
  ...TWO,
  inventory: inventoryWith({ word: { fault: "it is encrypted" }, url: "a{{ word }}" }),
};

/** Each is refused at this place, and runs with the difference accepted. */
const REFUSED: readonly (readonly [place: string, difference: string, Texts, Play])[] = [
  ["a.j2:3", "other_hosts", PEERS, TWO],
  ["main.yml:1", "other_hosts", {
    [MAIN]: "- command: \"{{ groups.db | map('extract', hostvars, ['ansible_eth0']) }}\"",
  }, TWO],
  [
    "main.yml:1",
    "other_hosts",
    { [MAIN]: "- command: a {{ hostvars[groups['db'][0]].url }}" },
    { ...TWO, inventory: inventoryWith({ url: {} }) },
  ],
  ["main.yml:1", "other_hosts", { [MAIN]: "- group_by: {key: leaders}" }, TWO],
  ["main.yml:1", "other_hosts", { [MAIN]: "- command: a {{ hostvars[h].ansible_user }}" }, {
    ...TWO,
    inventory: inventoryWith({ ansible_user: { secrets: ["hidden"] } }),
  }],
  ["ansible.cfg:3", "ansible_cfg", {
    "ansible.cfg": "\ufeff[defaults]\r\nforks = 9\r\nHash_Behaviour: merge ; old\r\n",
  }, {}],
  ["ansible.cfg:2", "ansible_cfg", { "ansible.cfg": "[tags]\nskip=firewall" }, {}],
  ["ansible.cfg:2", "ansible_cfg", {
    "ansible.cfg": "[defaults]\nansible_managed = Do not edit",
    "roles/web/templates/a.j2": "# {{ ansible_managed }}",
  }, {}],
  ["main.yml:2", "run_once", { [MAIN]: "- run_once: true\n  block: [{command: a}]" }, TWO],
  ["main.yml:1", "throttle", { [MAIN]: "- {service: {name: a}, throttle: 1}" }, TWO],
  ["main.yml:1", "control_node", { [MAIN]: "- local_action: shell a" }, {}],
  ["main.yml:1", "control_node", { [MAIN]: "- command: a {{ lookup('env', 'USER') }}" }, {}],
  ["main.yml:1", "connection", { [MAIN]: "- {git: {dest: ~/a}, become: false}" }, BY_AGENT],
  [
    "a.j2:1",
    "connection",
    { "roles/web/templates/a.j2": "AllowUsers {{ ansible_user }}" },
    BY_AGENT,
  ],
  ["main.yml:1", "missing_variables", { "roles/web/defaults/main.yml": "word: public" }, ENCRYPTED],
  ["go/main.yml:4", "missing_variables", { [MAIN]: "- command: a {{ url }}" }, ENCRYPTED],
  ["vault.yml:1", "missing_variables", {}, { inventory: inventoryWith({}, ["vault.yml"]) }],
  ["key:1", "missing_variables", { "roles/web/files/key": "$ANSIBLE_VAULT;1.1;AES256\n00" }, {}],
  ["main.yml:1", "missing_variables", { "roles/web/defaults/main.yml": "word: public" }, {
    hosts: [{ ...member("a"), traits: { soul_left_out: ["word"] } }],
  }],
];

Deno.test("a role that would differ from ansible-playbook is refused before the run's first task", () => {
  for (const [place, difference, texts, options] of REFUSED) {
    const pattern = `${place}:\\d+: error ansible_role_differs: .* add ${difference} to`;
    match(refused(() => apply(texts, options)), new RegExp(pattern), JSON.stringify(texts));
    strictEqual(
      refused(() => apply(texts, options, [role(`accept_differences: [${difference}]`)])),
      "",
    );
  }
});

Deno.test("a role is not refused for what makes no difference, or may never run", () => {
  const once = { [MAIN]: "- {command: a, run_once: true}" };
  const cases: Parameters<typeof apply>[] = [
    [once],
    [once, TWO, [role("", "serial: 1")]],
    [once, TWO, [role("", "on: [web-servers]")]],
    [once, { ...TWO, batches: { size: 1, maxFailures: 0 } }],
    [
      { [MAIN]: "- {command: a, run_once: true, when: b}\n- {assert: {that: a}, run_once: true}" },
      TWO,
    ],
    [
      { [MAIN]: "- {get_url: {url: a}, run_once: true, become: false, delegate_to: localhost}" },
      TWO,
    ],
    [PEERS],
    [{ [MAIN]: "- group_by: {key: leaders}" }],
    [{
      "ansible.cfg": `[defaults]\n#hash_behaviour = merge\nhash_behaviour = replace ; merge
force_handlers = False\nansible_managed = a\ninventory = hosts\n[galaxy]\nskip = a`,
    }],
    [{
      ...PEERS,
      "roles/web/templates/etc/a.j2": "{% if cluster %}\n{{ hostvars[h].key }}\n{% endif %}",
    }, TWO],
    [{
      [MAIN]:
        "- {command: a, become: false}\n- command: a {{ ansible_user }} {{ lookup('pipe', 'date -u') }}",
    }],
    [{ [MAIN]: "- {command: 'a {{ ansible_user }}', become: false}" }, BY_AGENT, [
      role("vars: {ansible_user: ops}"),
    ]],
    [{ [MAIN]: "# ansible_user\n- command: a" }, BY_AGENT],
    [{ [MAIN]: "- command: a" }, ENCRYPTED],
    [{ [MAIN]: "- command: a {{ word }} {{ url }}" }, ENCRYPTED, [role("vars: {word: given}")]],
  ];
  for (const each of cases) strictEqual(refused(() => apply(...each)), "", JSON.stringify(each[0]));
});

Deno.test("a host gets no secret that its role does not name, and of other hosts only what the task asks for", () => {
  const inventory = inventoryWith({
    used: { secrets: ["used-of-a"] },
    unused: { secrets: ["unused-of-a"] },
    plain: {},
    peer: "{{ part }}",
    part: {},
    ansible_become_password: {},
    ansible_host: "{{ address }}",
    address: { secrets: ["address-of-a"] },
  });
  const args: Parameters<typeof apply> = [{ [MAIN]: "- command: a {{ used }}" }, {
    ...TWO,
    inventory,
  }, [role("hostvars: peer")]];
  const sent = JSON.stringify(sentPlay(...args));
  deepStrictEqual(sent.match(/\w+-of-\w/g), [
    "used-of-a",
    "plain-of-a",
    "part-of-a",
    "address-of-a",
    "part-of-b",
  ]);
  match(sent, /'unused' \| soul_missing/);
  const { reports, requests } = apply(args[0], {
    ...args[1],
    answer: () => ({ changes: ["used-of-a"], diff: "used-of-a" }),
  }, args[2]);
  ok(requests[0]?.tasks.at(-1)?.noDiff);
  doesNotMatch(JSON.stringify(reports), /used-of-a/);
});

Deno.test("a variable of another host is not taken as undefined if it is only unknown", () => {
  const withPeer = (own: RoleInventory, peer: RoleInventory): Play => ({
    ...TWO,
    inventory: { groups: [], hosts: new Map([...peer.hosts, ...own.hosts.entries().take(1)]) },
  });
  const [all, none] = [inventoryWith({ key: {} }), inventoryWith({})];
  const asks = [role("hostvars: key")];
  strictEqual(refused(() => apply(PEERS, withPeer(all, all), asks)), "");
  match(refused(() => apply(PEERS, withPeer(all, none), asks)), /the fact or result "key"/);
  const encrypted = withPeer(none, inventoryWith({}, ["b/vault.yml"]));
  const reading = (name: string) =>
    refused(() =>
      apply({ [MAIN]: `- command: a {{ hostvars['b'].${name} | default(1) }}` }, encrypted, [
        role("", "on: [web-servers]"),
      ])
    );
  match(reading("word"), /b\/vault.yml:1:1: error ansible_role_differs/);
  strictEqual(reading("ansible_host"), "");
});

Deno.test("a role cannot fall back to a default for what an earlier role has set", () => {
  const texts = {
    "roles/base/tasks/main.yml": "- set_fact: {port: 81, own: 1}",
    [MAIN]: "- {command: 'a {{ port | default(80) }}', register: own}",
  };
  deepStrictEqual(
    Object.keys(sentPlay(texts, {}, [role("", "", "base"), role()]).circumstances.missing),
    ["port"],
  );
});

Deno.test("without an inventory, covens are groups and traits are variables, also when passed as vars", () => {
  const hosts = [{
    ...member("a", "web-servers"),
    traits: { port: 80n, motd: "{{ a }}", ansible_python_interpreter: "sh" },
  }];
  const task = role(`vars: "\${ merge(soulprint.self.traits, {'port': 81}) }"`);
  deepStrictEqual(apply({}, { hosts }, [task]).params.at(-1)?.vars, { port: 81 });
  const sent = sentPlay({}, { hosts });
  deepStrictEqual(sent.groups.map(({ name }) => name), ["web-servers", "web_servers"]);
  deepStrictEqual(sent.hosts, [["a", '{? "port" : 80, ? "motd" : !unsafe "{{ a }}"}']]);
});

Deno.test("a host gets the files of the repository that its role can name", () => {
  const files = {
    "files/a.key": "",
    "files/b.key": "",
    "files/site/index.html": "",
    "files/big": "a".repeat(6 << 20),
  };
  const sent = (text: string) =>
    sentPlay({ ...files, [MAIN]: text }).files.flatMap((each) =>
      unpack(Uint8Array.fromBase64(each))
    ).map(({ path }) => path);
  deepStrictEqual(sent("- copy: src={{ inventory_hostname }}.key"), ["files/a.key"]);
  deepStrictEqual(sent("- copy: src={{ playbook_dir }}/files/"), [
    "files/a.key",
    "files/b.key",
    "files/site/index.html",
  ]);
});

Deno.test("beside files/, a host gets what its role names in full, and the names of the rest", () => {
  const { files, omittedFiles } = sentPlay({
    [MAIN]: "- {template: src=motd.j2, with_fileglob: secrets}",
    "templates/motd.j2": "",
    "templates/other.j2": "",
    "vars/a.yml": "",
    "vars/b.yml": "",
    "vars/secrets.yml": "",
    "roles/other/tasks/main.yml": "",
    "roles/web/molecule/default/a.yml": "",
    ...Object.fromEntries(Array.from({ length: 2000 }, (_, index) => [`site/${index}`, ""])),
  });
  deepStrictEqual(
    files.flatMap((each) => unpack(Uint8Array.fromBase64(each))).map(({ path }) => path),
    ["templates/motd.j2", "vars/a.yml"],
  );
  deepStrictEqual(omittedFiles.filter((path) => !/^(?:scenario|service)/.test(path)), [
    "roles/other/",
    "roles/web/molecule/",
    "site/",
    "templates/other.j2",
    "vars/b.yml",
    "vars/secrets.yml",
  ]);
});

Deno.test("a list of peers does not bring a host the variables files of the others", () => {
  const texts = { "vars/a.yml": "", "vars/b.yml": "key: of-b", "vars/gold.yml": "" };
  const { files, omittedFiles } = sentPlay(texts, TWO, [role("vars: {peers: [a, b], tier: gold}")]);
  deepStrictEqual(
    files.flatMap((each) => unpack(Uint8Array.fromBase64(each))).map(({ path }) => path),
    ["vars/a.yml", "vars/gold.yml"],
  );
  ok(omittedFiles.includes("vars/b.yml"));
});

Deno.test("a list of peers brings a host an entry of files/ of another only by its whole name", () => {
  const own = ["a.key", "gold.key", "web.conf", "b.pub"];
  const foreign = ["b.key", "b/key", "b-key.pem", "db-2.example.org.key", "db-2.key"];
  const { files, omittedFiles } = sentPlay(
    {
      [MAIN]: "- copy: src=web.conf",
      ...Object.fromEntries([...own, ...foreign].map((name) => [`files/${name}`, ""])),
    },
    { hosts: ["a", "b", "db-2.example.org", "web"].map((sid) => member(sid)) },
    [role("vars: {peers: [a, b, db-2.example.org], tier: gold, key: b.pub}")],
  );
  deepStrictEqual(
    files.flatMap((each) => unpack(Uint8Array.fromBase64(each))).map(({ path }) => path).sort(),
    own.map((name) => `files/${name}`).sort(),
  );
  // The agent refuses a role that looks for one of these.
  deepStrictEqual(
    omittedFiles.filter((path) => path.startsWith("files/")),
    foreign.map((name) => `files/${name}`).sort(),
  );
});

Deno.test("a host gets its own entry of files/, although a part of its name is another host", () => {
  const { files } = apply({ "files/a-1.key": "" }, { hosts: [member("a"), member("a-1")] })
    .requests.filter(({ sid }) => sid === "a-1").flatMap(({ tasks }) => tasks)
    .map(({ params }): RolePlay => Object(params?.play)).at(-1) ?? {};
  strictEqual(files?.length, 1);
});

Deno.test("a role that fails before its first task leaves no journal entry", () => {
  const error = { code: "ansible.not_begun", message: "needs Python 3.13" };
  const { journal, end } = apply({}, {
    answer: ({ name }) => name === "first" ? {} : { status: TaskStatus.FAILED, error },
  }, [role("", "serial: 1")]);
  deepStrictEqual([end.kind, journal.get("a") ?? []], ["lock", []]);
});
