// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { KeeperClient } from "../../cli/soulctl/client.ts";
import { importInventory } from "../../cli/soulctl/import_inventory.ts";
import { writeFiles } from "../support/write_files.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";

const HOSTS = `
[web_servers]
Web1 ansible_host=10.0.0.1 ansible_ssh_common_args='-J gate' port=80 db_password=hunter2
[db]
10.0.0.5:2222 list=[1] site="{'port': 1, 'a': [2]}" users="[{'password': 'hunter2'}]"
[all:vars]
ansible_user=ops
ansible_become=yes
ansible_become_pass=hunter2
`;

stackTest("an inventory is imported into a Keeper, repeatably", async (stack) => {
  const { url } = await stack.startKeeper("a");
  const client = new KeeperClient({ keeper_url: url, archon_jwt: stack.token });
  stack.defer(() => client.close());
  const admin = byRest(url, stack.token);
  const load = async (hosts: string, options = {}) => {
    writeFiles(stack.folder, { hosts });
    const inventory = [`${stack.folder}/hosts`];
    const { items } = await importInventory(client, { inventory, ...options });
    return (items as { result: string }[]).map(({ result }) => result).join();
  };
  const stored = async () => [
    ...await stack.sql`select sid, covens, traits, ssh_target from souls order by sid`,
  ];

  assert.equal(await load(HOSTS, { dry_run: true }), "would create,would create");
  assert.deepEqual(await stored(), []);
  assert.equal(await load(HOSTS), "created,created");
  const login = { ssh_user: "ops", sudo: true };
  const web = {
    sid: "web1",
    covens: ["web-servers"],
    traits: { port: 80, soul_left_out: ["db_password"] },
    ssh_target: { ...login, ssh_host: "10.0.0.1", ssh_jump: "gate" },
  };
  const db = {
    sid: "10.0.0.5",
    covens: ["db"],
    traits: { list: [1], site: { port: 1, a: [2] }, soul_left_out: ["users"] },
    ssh_target: { ...login, ssh_port: 2222 },
  };
  assert.deepEqual(await stored(), [db, web]);
  assert.equal(await load(HOSTS), "unchanged,unchanged");

  await admin("soul.coven-assign", { mode: "append", label: "own", selector: { sids: ["web1"] } });
  const moved = HOSTS.replace("[web_servers]", "[web_servers]\n[edge]").replace("=80", "=81");
  assert.equal(await load(moved), "updated,unchanged");
  assert.deepEqual(await stored(), [db, {
    ...web,
    covens: ["edge", "own"],
    traits: { ...web.traits, port: 81 },
  }]);

  await assert.rejects(admin("soul.transport", { sid: "web1", transport: "agent" }), /domain name/);
  await assert.rejects(
    admin("soul.ssh-target.update", { sid: "web1", ssh_jump: "-oUser=x" }),
    /must be \[USER@\]HOST/,
  );
  // An operator with a scope cannot point one of its hosts at another machine.
  await admin("role.create", { name: "db", permissions: ["soul.* on coven=db"] });
  const other = byRest(url, (await admin("operator.create", { aid: "dba", roles: ["db"] })).jwt);
  await other("soul.ssh-target.update", { sid: db.sid, ssh_port: 22 });
  for (
    const [name, fields] of [
      ["soul.ssh-target.update", { sid: db.sid, ssh_host: "10.0.0.1" }],
      ["soul.ssh-target.update", { sid: db.sid, ssh_jump: "gate" }],
      ["soul.create", { sid: "10.0.0.1", transport: "ssh", covens: ["db"] }],
    ] as const
  ) await assert.rejects(other(name, fields), /forbidden.*without a scope/);
});
