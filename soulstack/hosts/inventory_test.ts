// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual, throws } from "node:assert";
import { CodedError } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { sshArguments } from "../ssh/destination.ts";
import { covensOf, settingsOf, traitsOf } from "./host_settings.ts";
import { readIniInventory } from "./ini.ts";
import { Inventory, type InventoryHost, type ReadVars, variablesOf } from "./inventory.ts";
import { selectHosts } from "./limit.ts";
import { parsePythonLiteral } from "./python_literal.ts";
import { readYamlInventory } from "./yaml.ts";

const INI = `
# a comment
solo:2222
[web]
web[01:03:2].example.org ansible_user=ops motd="two words" port=80 # a comment
[db]
db-[a:b] zone=own
[2001:db8::1]:22
[prod:children]
web
db
[prod:vars]
zone = eu
tier=prod
[web:vars]
tier=web
[all:vars]
tier=any
`;

const YAML = `
all:
  vars: {tier: any}
  hosts:
    "solo:2222":
prod:
  vars: {zone: eu, tier: prod}
  children:
    web:
      vars: {tier: web}
      hosts:
        web[01:03:2].example.org: {ansible_user: ops, motd: two words, port: 80}
    db:
      hosts:
        db-[a:b]: {zone: own}
        "[2001:db8::1]:22":
`;

function read(
  text: string,
  reader = readIniInventory,
  files: Record<string, ValueMap> = {},
): InventoryHost[] {
  const inventory = new Inventory();
  reader(inventory, "hosts", text);
  const readVars: ReadVars = (_, name) => ({
    variables: variablesOf(files[name] ?? {}),
    unreadFiles: [],
  });
  return inventory.resolve([readVars]).map(({ name, groups, vars }) => ({ name, groups, vars }));
}

function hostWith(vars: ValueMap): InventoryHost {
  return { name: "a", groups: [], vars };
}

Deno.test("an inventory gives the same hosts as INI and as YAML, with any line ends", () => {
  const web = { tier: "web", zone: "eu", ansible_user: "ops", motd: "two words", port: 80n };
  const db = { groups: ["prod", "db"], vars: { tier: "prod", zone: "own" } };
  const expected = [
    { name: "solo", groups: ["ungrouped"], vars: { tier: "any", ansible_port: 2222n } },
    { name: "web01.example.org", groups: ["prod", "web"], vars: web },
    { name: "web03.example.org", groups: ["prod", "web"], vars: web },
    { name: "db-a", ...db },
    { name: "db-b", ...db },
    { ...db, name: "2001:db8::1", vars: { tier: "prod", zone: "eu", ansible_port: 22n } },
  ];
  for (const end of ["\n", "\r\n"]) {
    deepStrictEqual(read(INI.replaceAll("\n", end)), expected);
    deepStrictEqual(read(YAML.replaceAll("\n", end), readYamlInventory), expected);
  }
});

Deno.test("variables have Ansible's order of precedence", () => {
  const files: Record<string, ValueMap> = {
    all: { a: "all file", b: "all file" },
    x: { b: "x file", c: "x file" },
    h: { d: "host file" },
  };
  const text = "[x]\nh c=host d=host\n[y]\nh\n[x:vars]\na=x\ne=x\nansible_group_priority=2\n" +
    "[y:vars]\ne=y";
  deepStrictEqual(read(text, readIniInventory, files)[0]?.vars, {
    a: "all file",
    b: "x file",
    c: "host",
    d: "host file",
    e: "x",
  });
});

Deno.test("values are Python literals in INI, and YAML 1.1 in YAML", () => {
  for (
    const [text, value = text] of [
      ["-1_000", -1000n],
      ["1.5", 1.5],
      ["True # yes", true],
      ["None", null],
      [`'a\\n"b'`, 'a\n"b'],
      ["[1, (2,), {'k': (3)},]", [1n, [2n], { k: 3n }]],
      ["80,443", [80n, 443n]],
      ...["true", "0644", "10.0.0.1", "a,b", "it's", "[a]", "", "1 2"].map((each) => [each]),
    ] as [string, unknown?][]
  ) deepStrictEqual(parsePythonLiteral(text), value, text);
  const yaml = "g: {hosts: {h: {a: yes, b: 'no', c: 0644, d: 1e3, e: !unsafe x}}}";
  deepStrictEqual(read(yaml, readYamlInventory)[0]?.vars, {
    a: true,
    b: "no",
    c: 420n,
    d: "1e3",
    e: "x",
  });
});

Deno.test("an invalid inventory is refused with its line, and without quoting a password", () => {
  for (
    const [text, message, reader] of [
      ["a\n[b c]", /^hosts:2: A section must be/],
      ["[a:var]", /^hosts:1: A section must be/],
      ["[a:children]\nb", /^hosts:2: There is no group "b"/],
      ["[a:vars]\nk=v", /^hosts:1: There is no group "a"/],
      ["a password=my hunter2", /^hosts:1: Each word after a host/],
      ["a password='hunter2", /^hosts:1: A quote is not closed/],
      ["a[9:1]", /must count upwards/],
      ["a[01:100]", /equally many digits/],
      ["a[1:999999999]", /more than 10000 hosts/],
      ["a[1:999][1:999]", /more than 10000 hosts/],
      ["-oProxyCommand=x", /must be a host name or an IP address/],
      ["[a:children]\nb\n[b:children]\na", /contains itself/],
      ["a:\n  host: {b: }", /^hosts:2: A group has "hosts"/, readYamlInventory],
      ["a:\n  hosts: [b]", /^hosts:2: "hosts" must be a map/, readYamlInventory],
      ["a:\n  hosts:\n    b;c:", /^hosts:3: A host must be/, readYamlInventory],
      ["plugin: aws_ec2", /ansible-inventory --list --yaml/, readYamlInventory],
    ] as const
  ) {
    throws(() => read(text, reader), (error: Error) => {
      match(error.message, message);
      doesNotMatch(error.message, /hunter2/);
      return true;
    }, text);
  }
});

Deno.test("connection variables become settings, and never options of ssh", () => {
  const warnings: string[] = [];
  const settings = (vars: ValueMap) => settingsOf(hostWith(vars), (text) => warnings.push(text));
  const { host, port, sudo } = settings({
    ansible_host: "::1",
    ansible_port: "2222",
    ansible_become: "yes",
  });
  deepStrictEqual([host, port, sudo], ["::1", 2222, true]);
  for (
    const args of [
      "-J me@gate:22",
      "-o ProxyJump=me@gate:22",
      `-o ProxyCommand="ssh -W %h:%p -q me@gate:22"`,
    ]
  ) strictEqual(settings({ ansible_ssh_common_args: args }).jump, "me@gate:22");
  deepStrictEqual(warnings, []);
  strictEqual(settings({ ansible_ssh_extra_args: "-o ProxyCommand='nc a 1'" }).jump, undefined);
  match(warnings.join(), /SSH arguments in the inventory are ignored/);
  for (const text of ["-oUser=x", "a b", "a;b", "$(a)", "`a`", "a\nb", "a%h", "{{ a }}"]) {
    for (const key of ["host", "user", "port", "become", "become_user", "connection"]) {
      throws(() => settings({ [`ansible_${key}`]: text }), new RegExp(`"ansible_${key}" of host`));
    }
    for (const key of ["host", "user", "jump"]) {
      throws(() => sshArguments({ host: "a", [key]: text }, []), /must be/);
    }
  }
});

Deno.test("groups become covens, and the other variables become traits", () => {
  const warnings: string[] = [];
  const warn = (text: string) => void warnings.push(text);
  deepStrictEqual([...covensOf(["all", "Web_Servers", "1st"], warn)], [
    ["Web_Servers", "web-servers"],
  ]);
  throws(() => covensOf(["a_b", "a-b"], warn), /both become the coven "a-b"/);
  const vars = { ansible_become_pass: "x", list: [1n], url: "{{ a }}", key: "$ANSIBLE_VAULT" };
  deepStrictEqual(traitsOf(hostWith(vars), warn), { list: [1n] });
  deepStrictEqual(warnings.map((text) => text.split('"')[1]), ["1st", "url", "key"]);
});

Deno.test("selectHosts() follows Ansible's patterns, and refuses a term that names nothing", () => {
  const select = (pattern: string) =>
    selectHosts(read(INI), [pattern], ["empty"]).map(({ name }) => name.split(".")[0]).join(" ");
  for (
    const [pattern = "", names] of [
      ["web:solo", "solo web01 web03"],
      [" !db , &prod ,", "web01 web03"],
      ["all:!prod:!empty", "solo"],
      ["*.example.org", "web01 web03"],
      ["db-[!a]", "db-b"],
      ["~(?:web|db-)(01|a)", "web01 db-a"],
      ["prod[1:2]:prod[-1]", "web03 db-a 2001:db8::1"],
      ["2001:db8::1", "2001:db8::1"],
    ]
  ) strictEqual(select(pattern), names, pattern);
  throws(() => select("all,!prodd"), /No host or group matches "prodd": did you mean "prod"/);
  throws(() => select("web,&db"), /selects no host/);
  throws(() => select(" , "), /is empty/);
  throws(() => select("~("), /not a valid/);
});

Deno.test(`a damaged inventory or pattern is read or refused (seed ${SEED})`, () => {
  const random = seededRandom(SEED);
  const below = (count: number) => Math.floor(random() * count);
  const damage = (text: string) => {
    for (let count = 1 + below(4); count > 0; count--) {
      const at = below(text.length);
      text = text.slice(0, at) + "[]:=,'\"\\#{}()!&~*- \n0a"[below(22)] + text.slice(at + below(3));
    }
    return text;
  };
  let accepted = 0;
  for (let round = 0; round < 400; round++) {
    try {
      const hosts = round % 2 ? read(damage(INI)) : read(damage(YAML), readYamlInventory);
      accepted++;
      parsePythonLiteral(damage("[1, (2,), {'k': \"v\"}]"));
      for (const host of hosts) doesNotMatch(settingsOf(host, () => {}).host, /^-|[^\w.:-]/);
      selectHosts(hosts, [damage("prod[0:1]:&w*:!~db")]);
    } catch (error) {
      ok(error instanceof CodedError && error.code === "invalidArgument", error as Error);
    }
  }
  ok(accepted > 0);
});
